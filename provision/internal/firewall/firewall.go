// Package firewall finds closed ports between machines before their members run. It creates no
// file on a host.
package firewall

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/crypto/ssh"

	"muster/provision/engine"
	"muster/provision/hint"
	"muster/provision/internal/diagnosis"
	"muster/provision/preflight"
	"muster/provision/remote"
)

// patience is how long a connection may take. TCP sends its first packet three times in that time.
const patience = 5 * time.Second

// route is the way from a machine to a port of a member.
type route struct {
	from, to *engine.Host
	port     string // "peer" or "client"
	address  string
	// needed is false for the client port between members, which work without it.
	needed bool
	// closed is the reason why there is no connection; empty if the route is open, or unknown.
	closed string
}

// Check tries the ports of the members from each other and from the machines with a kube-apiserver.
// Only routes from and to new members count, so that a partition prevents no repair. The error is a
// *preflight.Error.
func Check(ctx context.Context, members, apiServers []*engine.Host, isNew func(*engine.Host) bool) error {
	routes := routesOf(members, apiServers, isNew)
	if len(routes) == 0 {
		return nil
	}
	var wg sync.WaitGroup
	for _, h := range members {
		wg.Go(func() {
			if isNew(h) {
				defer listen(ctx, h)()
			}
			var tries sync.WaitGroup
			for _, r := range routes {
				if r.to == h {
					tries.Go(func() { r.closed = r.try(ctx) })
				}
			}
			tries.Wait()
		})
	}
	wg.Wait()
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return report(slices.DeleteFunc(routes, func(r *route) bool { return r.closed == "" }))
}

// routesOf returns the routes to try. Those to one port follow each other.
func routesOf(members, apiServers []*engine.Host, isNew func(*engine.Host) bool) (routes []*route) {
	for _, to := range members {
		peer, client := addressOf(to.Want.Member.PeerURL), addressOf(to.Want.Member.ClientURL)
		others := slices.DeleteFunc(slices.Clone(members), func(h *engine.Host) bool { return h == to || !isNew(h) && !isNew(to) })
		for _, from := range others {
			routes = append(routes, &route{from: from, to: to, port: "peer", address: peer, needed: true})
		}
		for _, from := range others {
			routes = append(routes, &route{from: from, to: to, port: "client", address: client})
		}
		for _, from := range apiServers {
			if from.Remote != nil && isNew(to) {
				routes = append(routes, &route{from: from, to: to, port: "client", address: client, needed: true})
			}
		}
	}
	return routes
}

// report names each closed port once.
func report(closed []*route) error {
	found := &preflight.Error{}
	for len(closed) > 0 {
		first, needed := closed[0], false
		var names []string
		for ; len(closed) > 0 && closed[0].address == first.address; closed = closed[1:] {
			names, needed = append(names, closed[0].from.Name), needed || closed[0].needed
		}
		slices.Sort(names)
		text := fmt.Sprintf("the %s port of %s cannot be reached from %s: %s", first.port, first.to.Name, strings.Join(slices.Compact(names), ", "), first.closed)
		fix := diagnosis.OpenPort(first.to.Name, first.address)
		if first.closed == remote.ErrNoForwarding.Error() {
			fix = "on " + first.from.Name + ", " + hint.Of(remote.ErrNoForwarding)
		}
		if needed {
			found.Add(first.to.Name, text, fix)
		} else {
			first.to.Warn(text + "; " + fix)
		}
	}
	return found.OrNil()
}

// filtered matches the errors that a port without a listener does not cause.
var filtered = regexp.MustCompile(`(?i)no route|unreachable|denied|not permitted|timed out`)

// try returns why the route is closed. It must fail twice, because a member may be restarting.
func (r *route) try(ctx context.Context) (reason string) {
	for range 2 {
		err := connect(ctx, r.from, r.address)
		var failed *ssh.OpenChannelError
		switch {
		case errors.Is(err, context.DeadlineExceeded):
			reason = fmt.Sprintf("no answer within %v", patience)
		case errors.Is(err, remote.ErrNoForwarding) && len(r.from.Want.Units) == 0: // preflight checks only members
			return remote.ErrNoForwarding.Error()
		case !errors.As(err, &failed) || failed.Reason != ssh.ConnectionFailed:
			return ""
		case filtered.MatchString(failed.Message) || connect(ctx, r.to, r.address) == nil:
			reason = failed.Message
		default:
			return ""
		}
	}
	return reason
}

func connect(ctx context.Context, from *engine.Host, address string) error {
	conn, err := from.Remote.DialWithin(ctx, address, patience)
	if err == nil {
		_ = conn.Close() // nothing was sent
	}
	return err
}

// listenScript accepts connections at its arguments until standard input ends, for two minutes at
// most. It prints a line for each address: that it listens, or why not.
const listenScript = `command -v systemd-socket-activate >/dev/null || exit 0
pids=
for address in "$@"; do
	systemd-socket-activate --accept --listen "$address" true 2>&1 &
	pids="$pids $!"
done
timeout 120 cat >/dev/null
kill $pids
wait`

// listen stands in for a member that does not run, until stop is called. Without a listener, a
// firewall that rejects connections looks like an open port.
func listen(ctx context.Context, h *engine.Host) (stop func()) {
	if h.Facts.Unit.Running() {
		return func() {}
	}
	addresses := []string{addressOf(h.PeerListenURL())}
	for _, u := range h.ClientListenURLs() {
		addresses = append(addresses, addressOf(u))
	}
	p, err := h.Remote.Start(remote.Command{Label: "listen on the ports of the member", Script: listenScript, Args: addresses, AsLogin: true})
	if err != nil {
		return func() {} // the next command reports the cause
	}
	stop = sync.OnceFunc(func() { _ = p.Close() })
	ctx, cancel := context.WithTimeout(ctx, 2*patience)
	defer cancel()
	defer context.AfterFunc(ctx, stop)()
	lines := bufio.NewScanner(p.Stdout)
	for range addresses {
		lines.Scan()
	}
	return stop
}

func addressOf(text string) string {
	u, err := url.Parse(text)
	if err != nil {
		return text
	}
	return u.Host
}
