package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
)

// fetch copies a route of the client port.
func (m *member) fetch(ctx context.Context, path string, to io.Writer) error {
	id, err := theIdentity()
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, m.clientURL+path, nil)
	if err != nil {
		return err
	}
	config := id.client.Clone()
	config.NextProtos = nil
	response, err := (&http.Transport{TLSClientConfig: config, DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return err
	}
	defer response.Body.Close() //nolint:errcheck // it was only read
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s of %s: %s", path, m.name, response.Status)
	}
	_, err = io.Copy(to, response.Body)
	return err
}

// metric returns the sum over all labels.
func (m *member) metric(ctx context.Context, name string) (sum float64, err error) {
	var text strings.Builder
	if err := m.fetch(ctx, "/metrics", &text); err != nil {
		return 0, err
	}
	err = fmt.Errorf("%s has no metric %s", m.name, name)
	for line := range strings.SplitSeq(text.String(), "\n") {
		if strings.HasPrefix(line, name+" ") || strings.HasPrefix(line, name+"{") {
			var value float64
			if value, err = strconv.ParseFloat(line[strings.LastIndexByte(line, ' ')+1:], 64); err != nil {
				return 0, err
			}
			sum += value
		}
	}
	return sum, err
}
