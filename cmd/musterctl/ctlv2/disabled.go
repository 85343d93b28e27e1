package ctlv2

import (
	"errors"
	"net/http"
	"strings"
	"sync/atomic"

	"muster/kvserver/hint"
)

// watchedTransport notices a member without the v2 API. etcd's client reports only that it cannot
// decode the answer.
type watchedTransport struct {
	*http.Transport
	disabled *atomic.Bool
}

// RoundTrip implements http.RoundTripper.
func (t watchedTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := t.Transport.RoundTrip(request)
	if err == nil {
		t.disabled.Store(response.StatusCode == http.StatusNotFound && response.Header.Get("X-Etcd-Cluster-Id") == "" && !strings.Contains(response.Header.Get("Content-Type"), "json"))
	}
	return response, err
}

// explain replaces the error of a command whose last answer came from such a member.
func (s *session) explain(err error) error {
	var failure *Failure
	if s.disabled.Load() && errors.As(err, &failure) {
		return &Failure{failure.Code, hint.Add(errors.New("error: the member does not serve the v2 API, because it runs without --enable-v2"),
			`use the commands of version 3, or set enable-v2: "true" under server.flags in the inventory`)}
	}
	return err
}
