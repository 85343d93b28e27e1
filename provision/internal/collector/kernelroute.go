package collector

import (
	"context"
	_ "embed"
	"errors"
	"net"
	"strings"

	"muster/provision/base/section"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/host/query"
	"muster/provision/remote"
)

//go:embed scripts/route.sh
var routeScript string

// readRoute asks the kernel of a machine about an address, as HOST:PORT. The owner of the address may be nil.
// The answer only adds to a fault, so it is empty if it cannot be read.
func readRoute(ctx context.Context, from *remote.Host, address string, owner *remote.Host) diagnosis.Route {
	ctx, cancel := within(ctx, from.Limit(callTimeout))
	defer cancel()
	name, _, err := net.SplitHostPort(address)
	if err != nil {
		return diagnosis.Route{}
	}
	result, err := query.Run(ctx, from, remote.Command{
		Label: "read the route to " + name, Script: routeScript, Args: []string{name}, AsLogin: true,
	})
	if err != nil {
		return diagnosis.Route{}
	}
	r := parseRoute(result.List)
	r.IsOwn = r.IsOwn && owner != nil && owner != from && !net.ParseIP(name).IsLoopback()
	if r.MAC != "" && r.Via == "" && owner != nil {
		links, err := query.All(ctx, owner, remote.Command{
			Label: "list the interfaces", Script: "section links; must ip -o link show", AsLogin: true,
		})
		r.ForeignMAC = err == nil && !strings.Contains(links.Get("links").Output, r.MAC)
	}
	return r
}

func parseRoute(sections section.List) diagnosis.Route {
	route, _, _ := strings.Cut(sections.Get("route").Output, "\n")
	neighbour := sections.Get("neighbour").Text()
	after := func(line, key string) string {
		_, rest, _ := strings.Cut(line, " "+key+" ")
		value, _, _ := strings.Cut(rest, " ")
		return value
	}
	r := diagnosis.Route{
		Device: after(route, "dev"), Via: after(route, "via"), Source: after(route, "src"), MAC: after(neighbour, "lladdr"),
		IsOwn: strings.HasPrefix(route, "local "), Silent: strings.Contains(neighbour, "FAILED") || strings.Contains(neighbour, "INCOMPLETE"),
	}
	if failure, ok := errors.AsType[*section.Failure](sections.Get("route").Err); ok { // that is how the kernel denies a route
		_, r.Error, _ = strings.Cut(failure.Text, "RTNETLINK answers: ")
	}
	return r
}
