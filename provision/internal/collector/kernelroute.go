package collector

import (
	"context"
	"net"
	"strings"

	"muster/provision/internal/diagnosis"
	"muster/provision/remote"
)

// routeScript prints the route to the name or address $1, and the neighbour that is its first hop.
const routeScript = `command -v ip >/dev/null || exit 0
case $1 in *:*) ;; *[a-z]*) set -- $(timeout 3 getent ahosts "$1" | head -n 1) ;; esac
[ -n "${1-}" ] || exit 0
route=$(ip route get "$1" 2>&1 | head -n 1)
printf '%s\n' "$route"
case $route in *" via "*) set -- ${route#* via } ;; esac
case $route in *" dev "*) set -- "$1" ${route#* dev }; ip neigh show "$1" dev "$2" ;; esac`

// readRoute asks the kernel of a machine about an address, as HOST:PORT. The owner of the address may be nil.
// The answer only adds to a fault, so it is empty if it cannot be read.
func readRoute(ctx context.Context, from *remote.Host, address string, owner *remote.Host) diagnosis.Route {
	ctx, cancel := within(ctx, from.Limit(callTimeout))
	defer cancel()
	name, _, err := net.SplitHostPort(address)
	if err != nil {
		return diagnosis.Route{}
	}
	result, err := from.Run(ctx, remote.Command{Label: "read the route to " + name, Script: routeScript, Args: []string{name}, AsLogin: true})
	if err != nil {
		return diagnosis.Route{}
	}
	r := parseRoute(result.Stdout)
	r.IsOwn = r.IsOwn && owner != nil && owner != from && !net.ParseIP(name).IsLoopback()
	if r.MAC != "" && r.Via == "" && owner != nil {
		links, err := owner.Run(ctx, remote.Command{Label: "list the interfaces", Script: "ip -o link show", AsLogin: true})
		r.ForeignMAC = err == nil && !strings.Contains(links.Stdout, r.MAC)
	}
	return r
}

func parseRoute(output string) diagnosis.Route {
	route, neighbour, _ := strings.Cut(strings.TrimSpace(output), "\n")
	after := func(line, key string) string {
		_, rest, _ := strings.Cut(line, " "+key+" ")
		value, _, _ := strings.Cut(rest, " ")
		return value
	}
	r := diagnosis.Route{
		Device: after(route, "dev"), Via: after(route, "via"), Source: after(route, "src"), MAC: after(neighbour, "lladdr"),
		IsOwn: strings.HasPrefix(route, "local "), Silent: strings.Contains(neighbour, "FAILED") || strings.Contains(neighbour, "INCOMPLETE"),
	}
	_, r.Error, _ = strings.Cut(route, "RTNETLINK answers: ")
	return r
}
