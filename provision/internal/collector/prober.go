package collector

import (
	"context"
	"errors"
	"net/netip"
	"path"
	"regexp"
	"time"

	"golang.org/x/crypto/ssh"

	"muster/provision/onhost/pathprobe"
	"muster/provision/remote"
)

// probeLimit is longer than any try, also on a busy host.
const probeLimit = 30 * time.Second

// Prober tries paths from one machine. Without a probe it lets sshd connect. That is for the machines that
// get no musterctl of this release: those of kube-apiservers, and older members in a command that only reads.
type Prober struct {
	Host *remote.Host
	// Source is the address that the member of the machine advertises; zero for a name.
	Source netip.Addr

	process *remote.Process
	client  *pathprobe.Client
}

// ProbeCommand runs the probe in a musterctl.
func ProbeCommand(program string) remote.Command {
	return remote.Command{Label: "try the paths to the members", Script: `"$1" probe --paths 2>&1`, Args: []string{program}}
}

// Start starts the probe, which runs until Close. Its failure is the error of the next call.
func (p *Prober) Start(c remote.Command) (err error) {
	if p.process, err = p.Host.Start(c); err == nil {
		p.client = pathprobe.NewClient(p.process.Stdin, p.process.Stdout)
	}
	return err
}

// Close ends the probe, if there is one.
func (p *Prober) Close() {
	if p.process != nil {
		release(p.process)
	}
	p.process, p.client = nil, nil
}

// Listen lets the probe stand in for a member at some addresses, and at no others.
func (p *Prober) Listen(ctx context.Context, name string, addresses ...string) (pathprobe.Result, error) {
	ctx, cancel := within(ctx, p.Host.Limit(probeLimit))
	defer cancel()
	return p.client.Listen(ctx, name, addresses...)
}

// The errors that sshd passes on. A port without a listener causes none of them.
var (
	filtered   = regexp.MustCompile(`(?i)no route|unreachable|denied|not permitted|timed out`)
	unresolved = regexp.MustCompile(`(?i)\bname\b|hostname|bad address`)
)

func (p *Prober) try(ctx context.Context, t pathprobe.Try) (pathprobe.Result, error) {
	if p.client != nil {
		ctx, cancel := within(ctx, p.Host.Limit(probeLimit))
		defer cancel()
		return p.client.Try(ctx, t)
	}
	conn, err := p.Host.DialWithin(ctx, t.Address, t.Limit())
	var failed *ssh.OpenChannelError
	switch {
	case err == nil:
		return t.Exchange(ctx, conn, p.Host.Limit(pathprobe.Patience)), nil
	case errors.Is(err, context.DeadlineExceeded):
		return t.Unanswered(), nil
	case !errors.As(err, &failed) || failed.Reason != ssh.ConnectionFailed:
		return pathprobe.Result{}, err
	case filtered.MatchString(failed.Message):
		return pathprobe.Result{Outcome: pathprobe.Blocked, Error: failed.Message}, nil
	case unresolved.MatchString(failed.Message):
		return pathprobe.Result{Outcome: pathprobe.NoSuchName}, nil
	}
	return pathprobe.Result{Outcome: pathprobe.Refused, Error: failed.Message}, nil
}

// installedProber uses the musterctl of a host, if that has the probe.
func installedProber(ctx context.Context, h *Host, peerURL string) *Prober {
	p := &Prober{Host: h.Remote}
	if own, err := netip.ParseAddrPort(path.Base(peerURL)); err == nil {
		p.Source = own.Addr()
	}
	if p.Start(ProbeCommand(path.Join(h.Want.Programs.Dir, h.Want.Programs.Client))) != nil {
		return p
	}
	if _, err := p.Listen(ctx, h.Name); err != nil {
		p.Close()
	}
	return p
}
