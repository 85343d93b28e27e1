package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
)

const (
	keySize     = 16
	valueSize   = 256
	manyClients = 1000
	manyConns   = 100
	keySpace    = 100_000
	rangedKey   = "/one/of/the/keys"
	// partsAlone is how often the servers take turns with one client.
	partsAlone = 4
)

// measureRequests measures single requests on a fresh cluster. The other server has its turn after each load.
func measureRequests(ctx context.Context, t tools, kind kind, size int, o options, results table, pass func() error) (err error) {
	c, err := startCluster(ctx, t.dir, kind, size)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.stop()) }()
	leader, follower, err := c.leaderAndFollower(ctx)
	if err != nil {
		return err
	}
	if err := c.put(ctx, rangedKey); err != nil {
		return err
	}
	type load struct {
		name  string
		parts int // in turn with the other server
		total int // of each part
		puts  bool
		drive func(total int) (rate, slow float64, err error)
	}
	tool := func(clients int, through []string, args ...string) func(int) (float64, float64, error) {
		return func(total int) (float64, float64, error) { return t.drive(ctx, through, clients, total, args) }
	}
	put := []string{"put", "--key-size", strconv.Itoa(keySize), "--val-size", strconv.Itoa(valueSize), "--key-space-size", strconv.Itoa(keySpace)}
	loads := []load{{"put, 1 client", partsAlone, o.single / partsAlone, true, tool(1, leader, put...)}}
	if follower != nil {
		loads = []load{
			{"put, 1 client, through the leader", partsAlone, o.single / partsAlone, true, tool(1, leader, put...)},
			{"put, 1 client, through a follower", partsAlone, o.single / partsAlone, true, tool(1, follower, put...)},
		}
	}
	loads = append(loads,
		load{"put, 1000 clients", 1, o.puts, true, func(total int) (float64, float64, error) { return c.drivePuts(ctx, total) }},
		load{"linearizable range, 1000 clients", 1, o.ranges, false, func(total int) (float64, float64, error) { return c.driveRanges(ctx, total) }},
		load{"put, 1000 clients of etcd's tool", 1, o.puts, true, tool(manyClients, c.endpoints(), put...)},
		load{"linearizable range, 1000 clients of etcd's tool", 1, o.ranges, false, tool(manyClients, c.endpoints(), "range", rangedKey)})
	puts := 1
	for _, load := range loads {
		for range load.parts {
			var rate, slow float64
			cpu, err := c.inTurn(ctx, pass, func() (err error) {
				rate, slow, err = load.drive(load.total)
				return err
			})
			if err != nil {
				return fmt.Errorf("%s: %w", load.name, err)
			}
			if load.puts {
				puts += load.total
			}
			name := fmt.Sprintf("%d member(s): %s", size, load.name)
			results.add(name, "/s", higherIsBetter, kind.name, rate)
			results.add(name+", p99", "ms", lowerIsBetter, kind.name, slow)
			results.add(name+", server CPU", "us", lowerIsBetter, kind.name, float64(cpu.Microseconds())/float64(load.total))
		}
	}
	memory, err := c.memory()
	if err != nil {
		return err
	}
	results.add(fmt.Sprintf("%d member(s): resident memory after that", size), "MiB", lowerIsBetter, kind.name, memory/(1<<20))
	return c.checkWrites(ctx, puts)
}

// put writes one key with a value of the usual size.
func (c *cluster) put(ctx context.Context, key string) error {
	client, err := connect(c.endpoints()...)
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }()
	_, err = client.Put(ctx, key, newValue())
	return err
}

// leaderAndFollower are the endpoints of the leader and of another member, nil
// when there is none.
func (c *cluster) leaderAndFollower(ctx context.Context) (leader, follower []string, err error) {
	client, err := connect(c.endpoints()...)
	if err != nil {
		return nil, nil, err
	}
	defer func() { _ = client.Close() }()
	for _, endpoint := range c.endpoints() {
		status, err := client.Status(ctx, endpoint)
		if err != nil {
			return nil, nil, err
		}
		if status.Leader == status.Header.MemberId {
			leader = []string{endpoint}
		} else {
			follower = []string{endpoint}
		}
	}
	if leader == nil {
		return nil, nil, errors.New("no member is the leader")
	}
	return leader, follower, nil
}

// checkWrites verifies that every member of a new cluster has applied exactly this number of writes.
// A server that answers without writing would look fast otherwise.
func (c *cluster) checkWrites(ctx context.Context, writes int) error {
	for _, endpoint := range c.endpoints() {
		client, err := connect(endpoint)
		if err != nil {
			return err
		}
		answer, err := client.Get(ctx, "none")
		_ = client.Close()
		if err != nil {
			return err
		}
		if revision := answer.Header.Revision; revision != int64(writes)+1 {
			return fmt.Errorf("%s is at revision %d instead of %d after the load", endpoint, revision, writes+1)
		}
	}
	return nil
}

// drive runs etcd's benchmark tool. It returns the requests per second, and the latency in ms that
// 99 % of them did not exceed.
func (t tools) drive(ctx context.Context, through []string, clients, total int, args []string) (rate, slow float64, err error) {
	conns := min(clients, manyConns)
	args = append(slices.Clone(args), "--total", strconv.Itoa(total), "--clients", strconv.Itoa(clients), "--conns", strconv.Itoa(conns),
		"--cacert", t.cert, "--cert", t.cert, "--key", t.key, "--endpoints", strings.Join(through, ","))
	var output bytes.Buffer
	command := exec.CommandContext(ctx, t.benchmark, args...)
	command.Stdout, command.Stderr = &output, &output
	if err := command.Run(); err != nil {
		return 0, 0, fmt.Errorf("%w\n%s", err, output.String())
	}
	if strings.Contains(output.String(), "Error distribution") {
		return 0, 0, fmt.Errorf("some requests failed:\n%s", output.String())
	}
	for line := range strings.Lines(output.String()) {
		line = strings.TrimSpace(line)
		if _, err := fmt.Sscanf(line, "Requests/sec: %f", &rate); err == nil {
			continue
		}
		if text, ok := strings.CutPrefix(line, "99% in "); ok {
			if _, err := fmt.Sscanf(text, "%f secs.", &slow); err != nil {
				return 0, 0, fmt.Errorf("read %q: %w", line, err)
			}
		}
	}
	if rate == 0 || slow == 0 {
		return 0, 0, fmt.Errorf("the benchmark tool printed no rate or no latency:\n%s", output.String())
	}
	return rate, slow * 1000, nil
}
