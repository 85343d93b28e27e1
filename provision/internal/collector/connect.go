package collector

import (
	"context"
	_ "embed"
	"net"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"

	"muster/provision/base/section"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/host/query"
	"muster/provision/remote"
)

//go:embed scripts/connect.sh
var connectScript string

// tryConnections makes a new connection from the machine of a kube-apiserver to each of its endpoints, with
// its files. The same session checks the other files that its flags name.
func (o ControlPlane) tryConnections(ctx context.Context, host *remote.Host, p Component, a *diagnosis.APIServer) error {
	var all []diagnosis.Connection
	args := []string{p.Flag("etcd-cafile"), p.Flag("etcd-certfile"), p.Flag("etcd-keyfile")}
	hasFiles := path.IsAbs(args[0]) && path.IsAbs(args[1]) && path.IsAbs(args[2])
	for _, s := range o.storesOf(p, a.Machine) {
		all = append(all, diagnosis.Connection{Address: s.Address(), Member: s.Member.Name})
		name, _, err := net.SplitHostPort(s.Address())
		check := "-verify_hostname"
		if net.ParseIP(name) != nil {
			check = "-verify_ip"
		}
		if err == nil && hasFiles && !strings.HasPrefix(s.URL, "http://") {
			args = append(args, check+","+name+","+s.Address())
		}
	}
	limited, cancel := within(ctx, host.Limit(scriptTimeout))
	defer cancel()
	const label = "connect as the kube-apiserver"
	result, err := query.Run(limited, host, remote.Command{
		Label: label, Functions: startFilesFunctions, Script: p.startFilesScript(o.pictureOf(a.Machine)) + connectScript, Args: args,
	})
	if err != nil {
		return err
	}
	for _, s := range result.Named("obstacle", "untested") {
		switch text := s.Text(); {
		case s.Err != nil || text == "":
		case s.Name == "untested":
			a.Untried = append(a.Untried, text)
		case !slices.Contains(a.Obstacles, text):
			a.Obstacles = append(a.Obstacles, text)
		}
	}
	var tries sync.WaitGroup
	for i := range all {
		tries.Go(func() { settle(ctx, host, &all[i], result.About(all[i].Address).Get("handshake")) })
	}
	tries.Wait()
	a.Connections = all
	if len(a.Obstacles) > 0 { // openssl also fails for the file that an obstacle names
		return nil
	}
	return query.Explain(host.Name(), label, result.Without("handshake").Err())
}

// storesOf returns each TCP endpoint once that a kube-apiserver has for the cluster.
func (o ControlPlane) storesOf(p Component, machine string) (all []Store) {
	for _, l := range p.storeLists() {
		l.findMembers(Succession{Staying: o.Cluster.Hosts}, machine)
		for _, s := range l.Have {
			known := slices.ContainsFunc(all, func(other Store) bool { return other.URL == s.URL })
			if l.IsFor(o.Cluster) && !known && !strings.HasPrefix(s.URL, "unix") {
				all = append(all, s)
			}
		}
	}
	return all
}

// settle lets sshd connect where openssl is missing, or has not come as far as the certificates.
func settle(ctx context.Context, host *remote.Host, c *diagnosis.Connection, handshake section.Section) {
	said := handshake.Output
	c.Step, c.Error = failedStep(said)
	if c.Step != "" || strings.Contains(said, "HTTP/1.") || strings.Contains(said, "etcdserver") {
		return
	}
	switch open := (Store{URL: c.Address}).Try(ctx, host); {
	case open.Present():
		return
	case open.Absent():
		c.Error = open.Reason()
	case handshake.Status() == exitTimedOut:
		c.Error = "no answer"
	default: // only SSH may have failed
		return
	}
	c.Step, c.Route = diagnosis.Connect, readRoute(ctx, host, c.Address, nil)
}

var stepsOfOpenSSL = []struct {
	step    diagnosis.ConnectionStep
	pattern *regexp.Regexp
}{
	{diagnosis.LoadFiles, regexp.MustCompile(`(?i)(key values mismatch|Private key does not match.*|(?:unable to load|Could not (?:open|find|read)|Error (?:loading|opening|setting verify)) .*|no certificate or crl found)`)},
	{diagnosis.TrustMember, regexp.MustCompile(`verify error:num=\d+:(.*)`)},
	{diagnosis.BeAccepted, regexp.MustCompile(`alert (bad certificate|unknown ca|certificate [a-z]+|unsupported certificate|decrypt error)`)},
}

var processRoot = regexp.MustCompile(`/proc/\d+/root`)

// failedStep keeps only the words of openssl that name the fault.
func failedStep(said string) (diagnosis.ConnectionStep, string) {
	for _, s := range stepsOfOpenSSL {
		if match := s.pattern.FindStringSubmatch(said); match != nil {
			return s.step, oneLine(processRoot.ReplaceAllString(match[1], ""))
		}
	}
	return "", ""
}
