package objectstore

import (
	"bytes"
	"encoding/xml"
	"io"
	"net/http"
)

// regionFinder answers the question for the region of a bucket from the header of a refusal. The
// global endpoint of AWS refuses it for regions launched after March 2019, and minio-go gives up.
type regionFinder struct{ http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (f regionFinder) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := f.RoundTripper.RoundTrip(request)
	if err != nil || response.StatusCode == http.StatusOK || !request.URL.Query().Has("location") {
		return response, err
	}
	region := response.Header.Get("X-Amz-Bucket-Region")
	if region == "" {
		return response, nil
	}
	_ = response.Body.Close()
	type LocationConstraint string
	body, err := xml.Marshal(LocationConstraint(region))
	return &http.Response{StatusCode: http.StatusOK, Header: http.Header{}, Request: request, ContentLength: int64(len(body)), Body: io.NopCloser(bytes.NewReader(body))}, err
}
