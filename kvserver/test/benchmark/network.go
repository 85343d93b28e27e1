package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
)

// place is where a member runs.
type place struct {
	address string
	enter   []string // runs a command there
}

// network is a bridge with one network namespace for each member. Faults of the network can
// be limited to a member. It needs root.
type network struct{ places []place }

const (
	bridge = "muster-bench"
	subnet = "10.213.77."
)

func namespace(i int) string { return fmt.Sprintf("%s-%d", bridge, i) }

func hostAddress(i int) string { return fmt.Sprintf("%s%d", subnet, 10+i) }

// link is the end of a member's cable at the bridge.
func link(i int) string { return fmt.Sprintf("mbench%d", i) }

func newNetwork(ctx context.Context, size int) (*network, error) {
	n := &network{}
	steps := [][]string{
		{"ip", "link", "add", bridge, "type", "bridge"},
		{"ip", "address", "add", subnet + "1/24", "dev", bridge},
		{"ip", "link", "set", bridge, "up"},
		forwarding("-I"),
	}
	for i := range size {
		space, address, outer := namespace(i), hostAddress(i), link(i)
		enter := []string{"ip", "netns", "exec", space}
		inside := func(args ...string) []string { return append(append([]string{}, enter...), args...) }
		steps = append(steps,
			[]string{"ip", "netns", "add", space},
			[]string{"ip", "link", "add", outer, "type", "veth", "peer", "name", "eth0", "netns", space},
			[]string{"ip", "link", "set", outer, "master", bridge, "up"},
			inside("ip", "address", "add", address+"/24", "dev", "eth0"),
			inside("ip", "link", "set", "eth0", "up"),
			inside("ip", "link", "set", "lo", "up"))
		n.places = append(n.places, place{address, enter})
	}
	for _, step := range steps {
		if err := do(ctx, step...); err != nil {
			return nil, errors.Join(err, n.close())
		}
	}
	return n, nil
}

// forwarding is the rule that lets the members reach each other where Docker has changed the
// firewall.
func forwarding(action string) []string {
	return []string{"iptables", "-w", action, "FORWARD", "-i", bridge, "-o", bridge, "-j", "ACCEPT"}
}

// lose drops a share of the packets from and to a member until the returned function is called.
func (n *network) lose(ctx context.Context, member int, share float64) (end func() error, err error) {
	rule := func(action, chain string) error {
		return do(ctx, append(append([]string{}, n.places[member].enter...),
			"iptables", "-w", action, chain, "-m", "statistic", "--mode", "random", "--probability", fmt.Sprint(share), "-j", "DROP")...)
	}
	err = errors.Join(rule("-A", "INPUT"), rule("-A", "OUTPUT"))
	return func() error { return errors.Join(rule("-D", "INPUT"), rule("-D", "OUTPUT")) }, err
}

// close removes the namespaces, and first their interfaces: the kernel would remove those some
// time later.
func (n *network) close() error {
	var errs []error
	for i := range n.places {
		errs = append(errs, do(context.Background(), "ip", "link", "delete", link(i)), do(context.Background(), "ip", "netns", "delete", namespace(i)))
	}
	return errors.Join(append(errs, do(context.Background(), forwarding("-D")...), do(context.Background(), "ip", "link", "delete", bridge))...)
}

func do(ctx context.Context, command ...string) error {
	output, err := exec.CommandContext(ctx, command[0], command[1:]...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w: %s", strings.Join(command, " "), err, strings.TrimSpace(string(output)))
	}
	return nil
}
