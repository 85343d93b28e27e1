package firewall

import (
	"bufio"
	"context"
	"strings"
	"sync"
	"time"

	"muster/provision/engine"
	"muster/provision/remote"
)

// anyAddress includes IPv6 for a member. systemd means that by a port alone.
const anyAddress = "0.0.0.0"

// listenPatience is how long a stand-in may take to start.
const listenPatience = 10 * time.Second

// standInScript answers as evidence.Port.Echoes says, until standard input ends and for two minutes at most. Its
// arguments are the name and the addresses. It prints a line for each address: that it listens, or why not.
const standInScript = `command -v systemd-socket-activate >/dev/null || exit 0
name=$1 pids=
shift
for address in "$@"; do
	SYSTEMD_LOG_LEVEL=info systemd-socket-activate --accept --inetd --listen "$address" sh -c 'echo "$0"; exec timeout 30 cat' "$name" 2>&1 &
	pids="$pids $!"
done
timeout 120 cat >/dev/null
kill $pids
wait`

// standIn listens in the place of a member that does not run, until stop is called. Without a listener, a
// firewall that rejects connections looks like an open port.
func standIn(ctx context.Context, h *engine.Host, addresses ...string) (listens bool, stop func()) {
	args := []string{h.Name}
	for _, address := range addresses {
		args = append(args, strings.TrimPrefix(address, anyAddress+":"))
	}
	p, err := h.Remote.Start(remote.Command{Label: "listen on the ports of the member", Script: standInScript, Args: args, AsLogin: true})
	if err != nil {
		return false, func() {} // the next command reports the cause
	}
	stop = sync.OnceFunc(func() { _ = p.Close() })
	ctx, cancel := context.WithTimeout(ctx, h.Remote.Limit(listenPatience))
	defer cancel()
	defer context.AfterFunc(ctx, stop)()
	lines := bufio.NewScanner(p.Stdout)
	listens = true
	for range addresses {
		listens = lines.Scan() && strings.HasPrefix(lines.Text(), "Listening on") && listens
	}
	return listens, stop
}
