package simulated

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// ipTool is ip for a machine whose only interface is the loopback: link, address, route, rule and neigh, which it only shows.
func ipTool(c *call) error {
	f := c.flags()
	only4, only6 := f.BoolP("4", "4", false, ""), f.BoolP("6", "6", false, "")
	oneLine := f.BoolP("oneline", "o", false, "")
	if err := c.parse(f); err != nil {
		return err
	}
	var lines []string
	switch words := strings.Join(f.Args(), " "); {
	case words == "link show" && *oneLine:
		lines = []string{`1: lo: <LOOPBACK,UP,LOWER_UP> mtu 65536 qdisc noqueue state UNKNOWN mode DEFAULT group default qlen 1000\` +
			"    link/loopback 00:00:00:00:00:00 brd 00:00:00:00:00:00"}
	case slices.Contains([]string{"addr show", "address show"}, words) && *oneLine:
		const lifetime = `\       valid_lft forever preferred_lft forever`
		if !*only6 {
			lines = append(lines, "1: lo    inet 127.0.0.1/8 scope host lo"+lifetime)
		}
		if !*only4 {
			lines = append(lines, "1: lo    inet6 ::1/128 scope host "+lifetime)
		}
	case words == "route show table local" && *only6:
		lines = []string{"local ::1 dev lo proto kernel metric 0 pref medium"}
	case words == "route show table local":
		lines = []string{
			"local 127.0.0.0/8 dev lo proto kernel scope host src 127.0.0.1",
			"local 127.0.0.1 dev lo proto kernel scope host src 127.0.0.1",
		}
	case words == "route show", words == "route show default", strings.HasPrefix(words, "neigh show"):
		// The loopback has no route in the main table, and no neighbour.
	case words == "rule show":
		lines = []string{"0:\tfrom all lookup local", "32766:\tfrom all lookup main", "32767:\tfrom all lookup default"}
	case strings.HasPrefix(words, "route get ") && f.NArg() == 3:
		return c.showRoute(f.Arg(2))
	default:
		return c.fail(1, "simulated host: ip %s is not supported", strings.Join(c.args, " "))
	}
	for _, line := range lines {
		fmt.Fprintln(c.out, line)
	}
	return nil
}

// showRoute is ip route get.
func (c *call) showRoute(to string) error {
	address, err := netip.ParseAddr(to)
	switch {
	case err != nil:
		fmt.Fprintf(c.err, "Error: any valid prefix is expected rather than %q.\n", to)
		return exitStatus(1)
	case !address.IsLoopback():
		fmt.Fprintln(c.err, "RTNETLINK answers: Network is unreachable")
		return exitStatus(2)
	}
	source := c.host.address
	if c.host.dialer(to).LocalAddr == nil {
		source = to
	}
	fmt.Fprintf(c.out, "local %s dev lo src %s\n    cache <local>\n", to, source)
	return nil
}
