package collector

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"muster/provision/remote"
)

// askLimit is longer than a kube-apiserver waits for its store in a health check.
const askLimit = 5 * time.Second

// startTime is how long a refusal may only mean that a kube-apiserver has not read its roles yet.
const startTime = time.Minute

var (
	// ErrNoStore is returned if a kube-apiserver says that it cannot use its store.
	ErrNoStore = errors.New("its check of etcd fails")
	// ErrNoOverride is returned if it can use that store, but not one of --etcd-servers-overrides.
	ErrNoOverride = errors.New("its check of a cluster in --etcd-servers-overrides fails")
	// ErrPrivate is returned if the process runs, and shows its health to no anonymous client.
	ErrPrivate = errors.New("its health check is not open to muster")
)

var failedCheck = regexp.MustCompile(`\[-\]([\w./-]+)`)

func (p Component) port() string {
	return cmp.Or(p.Flag("secure-port"), map[string]string{APIServer: "6443", ControllerManager: "10257", Scheduler: "10259"}[p.Name])
}

// Ask returns nil if the process is ready. The error of a kube-apiserver names the checks that fail.
func (p Component) Ask(ctx context.Context, host *remote.Host) error {
	port, route := p.port(), "/healthz"
	if p.Name == APIServer {
		route = "/readyz"
	}
	if port == "0" {
		return ErrPrivate
	}
	address := p.Flag("bind-address")
	if address == "" || net.ParseIP(address).IsUnspecified() {
		address = "127.0.0.1"
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+net.JoinHostPort(address, port)+route, nil)
	if err != nil {
		return err
	}
	config := &tls.Config{InsecureSkipVerify: true} // the connection stays on the machine, and has no credentials
	client := &http.Client{Timeout: host.Limit(askLimit), Transport: &http.Transport{DialContext: host.DialContext, TLSClientConfig: config, DisableKeepAlives: true}}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	switch response.StatusCode {
	case http.StatusOK:
		return nil
	case http.StatusUnauthorized, http.StatusForbidden:
		if time.Since(p.Started) > startTime {
			return ErrPrivate
		}
		return errors.New("it has just started, and refuses the health check")
	}
	body, err := io.ReadAll(io.LimitReader(response.Body, 1<<16))
	if err != nil {
		return err
	}
	var failed []string
	for _, match := range failedCheck.FindAllSubmatch(body, -1) {
		failed = append(failed, string(match[1]))
	}
	switch {
	case slices.Contains(failed, "etcd") || slices.Contains(failed, "etcd-readiness"):
		return ErrNoStore
	case slices.ContainsFunc(failed, func(check string) bool { return strings.HasPrefix(check, "etcd") }):
		return ErrNoOverride
	}
	return absent("%s returns %d %s %v", route, response.StatusCode, http.StatusText(response.StatusCode), failed)
}

// Health is Ask as a reading, as in diagnosis.KubeServer.
func (p Component) Health(ctx context.Context, host *remote.Host) Reading[bool] {
	if p.PID == "" {
		return readingOf(false, absent("it does not run"))
	}
	return healthOf(p.Ask(ctx, host))
}

// healthOf takes only an answer or a refused connection for proof that a process does not work.
func healthOf(err error) Reading[bool] {
	switch {
	case err == nil || errors.Is(err, ErrPrivate):
		return readingOf(err == nil, nil)
	case isRefusal(err):
		return readingOf(false, absent("it does not listen"))
	case errors.Is(err, ErrNoStore) || errors.Is(err, ErrNoOverride):
		return readingOf(false, absent("%w", err))
	}
	return readingOf(false, err)
}
