package objectstore

import (
	"errors"
	"net/http"

	"muster/kvserver/hint"
)

var errNoKeys = hint.Add(unavailable{errors.New("the bucket needs keys, but there is no credentials file, " +
	"no AWS_ACCESS_KEY_ID and no role of this machine")},
	"give the machine a role, or name a file with keys in backup.credentials (musterd: --backup-credentials)")

// unsignedRefusal names the cause when the store refuses a request without a signature. minio-go
// sends those when it finds no keys, and a store may accept them.
type unsignedRefusal struct{ http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (u unsignedRefusal) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := u.RoundTripper.RoundTrip(request)
	optional := request.URL.Query().Has("location")
	if err != nil || response.StatusCode != http.StatusForbidden || request.Header.Get("Authorization") != "" || optional {
		return response, err
	}
	_ = response.Body.Close()
	return nil, errNoKeys
}
