package apiserver

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"golang.org/x/crypto/ssh"

	"muster/pki"
	"muster/provision/etcdclient"
	"muster/provision/hint"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/membership"
	"muster/provision/internal/step/service"
	"muster/provision/remote"
)

// reachPatience is how long a connection to a member is tried again. The members are
// ready at that time.
const reachPatience = 2 * time.Second

// Unreached is a member that does not answer a machine with a kube-apiserver.
type Unreached struct {
	Member string // the host's name
	URL    string
	Err    error
}

// Verify asks every member for its version from every machine with a kube-apiserver, with the
// files that were delivered there, as kubeadm does.
func Verify(r *engine.Run, bundle func() pki.Bundle) func(context.Context) error {
	return func(ctx context.Context) error {
		with := bundle()
		if pair := with.APIServerEtcdClient; len(pair.Cert) == 0 || len(pair.Key) == 0 {
			r.Report(engine.Note, "reach", "", "the connections of the kube-apiservers were not checked: "+noClient)
			return nil
		}
		return r.On(r.APIServers, func(a *engine.Host) error {
			unreached, err := Reach(ctx, a, r.Hosts, with)
			if err == nil && len(unreached) > 0 {
				err = &reachError{a.Name, len(r.Hosts), unreached}
			}
			return err
		})
	}
}

// Reach returns the members that do not answer a machine with a kube-apiserver, in the order
// of the hosts. The bundle has the CA and the client certificate to ask them with.
func Reach(ctx context.Context, a *engine.Host, hosts []*engine.Host, with pki.Bundle) ([]Unreached, error) {
	config, err := etcdclient.TLS(with.CA, with.APIServerEtcdClient)
	if err != nil {
		return nil, engine.Local(err)
	}
	client := &http.Client{Transport: &http.Transport{DialContext: a.Remote.DialContext, TLSClientConfig: config}, Timeout: a.Remote.Limit(membership.CallTimeout)}
	defer client.CloseIdleConnections()
	errs := make([]error, len(hosts))
	var wg sync.WaitGroup
	for i, h := range hosts {
		wg.Go(func() { errs[i] = awaitVersion(ctx, client, h.Want.Member.ClientURL) })
	}
	wg.Wait()
	var unreached []Unreached
	for i, h := range hosts {
		if errs[i] != nil {
			unreached = append(unreached, Unreached{h.Name, h.Want.Member.ClientURL, errs[i]})
		}
	}
	return unreached, ctx.Err()
}

func awaitVersion(ctx context.Context, client *http.Client, url string) error {
	tick := time.NewTicker(service.Poll)
	defer tick.Stop()
	for begun := time.Now(); ; {
		err := askVersion(ctx, client, url)
		if err == nil || ctx.Err() != nil || errors.Is(err, remote.ErrNoForwarding) || time.Since(begun) > reachPatience {
			return err
		}
		<-tick.C
	}
}

func askVersion(ctx context.Context, client *http.Client, url string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/version", nil)
	if err != nil {
		return err
	}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close() //nolint:errcheck // nothing is lost
	var version struct {
		Server string `json:"etcdserver"`
	}
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("/version returned %s", response.Status)
	}
	if err := json.NewDecoder(response.Body).Decode(&version); err != nil {
		return fmt.Errorf("read /version: %w", err)
	}
	if version.Server == "" {
		return errors.New("/version does not contain etcdserver")
	}
	return nil
}

// reachError is a machine with a kube-apiserver that would not work there.
type reachError struct {
	host      string
	of        int
	unreached []Unreached
}

func (e *reachError) Error() string {
	texts := make([]string, len(e.unreached))
	for i, u := range e.unreached {
		texts[i] = u.URL + ": " + u.Err.Error()
	}
	return fmt.Sprintf("%s: a kube-apiserver on this machine cannot use %d of %d members: %s", e.host, len(e.unreached), e.of, strings.Join(texts, "; "))
}

// Unwrap gives errors.As the causes.
func (e *reachError) Unwrap() []error {
	errs := make([]error, len(e.unreached))
	for i, u := range e.unreached {
		errs[i] = u.Err
	}
	return errs
}

// Hint says what to do about it.
func (e *reachError) Hint() string { return e.unreached[0].Remedy() }

// Remedy says what to do about it.
func (u Unreached) Remedy() string {
	var refused *ssh.OpenChannelError
	switch {
	case errors.Is(u.Err, remote.ErrNoForwarding):
		return hint.Of(remote.ErrNoForwarding)
	case errors.As(u.Err, &refused), errors.Is(u.Err, context.DeadlineExceeded):
		return diagnosis.OpenPort(u.Member, host(u.URL))
	}
	return "run muster certs check to check the certificates of both sides, and muster status to check the member"
}

// host returns the host and port of a URL.
func host(text string) string {
	u, err := url.Parse(text)
	if err != nil {
		return text // it is made of an address and a port
	}
	return u.Host
}
