package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/kvserver/test/benchmark/zoneload"
)

// zoneSetting is a cluster of the part zones.
type zoneSetting struct {
	members              int
	roundTrip, syncDelay time.Duration
	perSecond            int
}

const (
	betweenZones, betweenSites = 2 * time.Millisecond, 30 * time.Millisecond
	slowSync                   = 5 * time.Millisecond
	siteRate                   = 200

	zoneWarmUp, zoneLoadLength = 500 * time.Millisecond, 4 * time.Second
)

var zoneSettings = []zoneSetting{
	{3, 0, 0, steadyRate},
	{3, betweenZones, 0, steadyRate},
	{3, betweenSites, 0, siteRate},
	{5, betweenZones, 0, steadyRate},
	{5, betweenSites, 0, siteRate},
	{3, 0, slowSync, steadyRate},
	{3, betweenZones, slowSync, steadyRate},
	{3, betweenSites, slowSync, siteRate},
}

const (
	followerUpdateRow  = "update at a follower, p50"
	followerEventRow   = "its watch event at that follower, p50"
	leaderUpdateRow    = "update at the leader, p50"
	followerGetRow     = "get at a follower, p50"
	zoneCPURow         = "server CPU per request"
	followerOverlapRow = "last of four overlapping updates at a follower, p50"
	leaderOverlapRow   = "last of four overlapping updates at the leader, p50"
	renewalRow         = "lease renewal at a follower, p50"
)

var (
	loadedZoneRows = []string{followerUpdateRow, followerEventRow, leaderUpdateRow, followerGetRow, zoneCPURow}
	idleZoneRows   = []string{followerOverlapRow, leaderOverlapRow, renewalRow}
)

func (s zoneSetting) String() string {
	name := fmt.Sprintf("zones, %d members, no delay", s.members)
	if s.roundTrip > 0 {
		name = fmt.Sprintf("zones, %d members, %d ms apart", s.members, s.roundTrip.Milliseconds())
	}
	if s.syncDelay > 0 {
		name += fmt.Sprintf(", syncs of %d ms", s.syncDelay.Milliseconds())
	}
	return name
}

func (s zoneSetting) row(quantity string) string { return s.String() + ": " + quantity }

func (s zoneSetting) rows(quantities ...[]string) (rows []string) {
	for _, quantity := range slices.Concat(quantities...) {
		rows = append(rows, s.row(quantity))
	}
	return rows
}

func zoneRows() (rows []string) {
	for _, s := range zoneSettings {
		rows = append(rows, s.rows(loadedZoneRows, idleZoneRows)...)
	}
	return rows
}

// printZones writes the ratios to etcd, with a line for each setting.
func (t table) printZones(w io.Writer) error {
	quantities := slices.Concat(loadedZoneRows, idleZoneRows)
	lines := [][]string{{"cluster"}, {"---"}}
	for _, quantity := range quantities {
		lines[0], lines[1] = append(lines[0], strings.TrimSuffix(quantity, ", p50")), append(lines[1], "---:")
	}
	for _, s := range zoneSettings {
		line := []string{strings.TrimPrefix(s.String(), "zones, ")}
		for _, name := range s.rows(quantities) {
			cell := "-"
			if i := slices.IndexFunc(*t.rows, func(r *row) bool { return r.name == name }); i >= 0 {
				cell, _, _ = strings.Cut((*t.rows)[i].comparison("etcd"), " ")
			}
			line = append(line, cell)
		}
		lines = append(lines, line)
	}
	return printLines(w, lines)
}

// zoneSteps has a step for each setting that a selected row needs. It is never nil, which would be an unknown part.
func (o options) zoneSteps(ctx context.Context, dir string, results table) []step {
	steps := []step{}
	for _, s := range zoneSettings {
		if o.wants(s.rows(loadedZoneRows, idleZoneRows)...) {
			steps = append(steps, step{s.String(), func(k kind, pass func() error) error {
				return o.measureZones(ctx, dir, k, s, results, pass)
			}})
		}
	}
	return steps
}

// zoneRun is the measurement of one server in one setting.
type zoneRun struct {
	zoneSetting
	cluster *cluster
	clients []*clientv3.Client // one for each member
	load    *zoneload.Load
	pass    func() error
}

// figures has a value for each quantity.
type figures map[string]float64

func (o options) measureZones(ctx context.Context, dir string, k kind, s zoneSetting, results table, pass func() error) (err error) {
	k.roundTrip, k.under = s.roundTrip, nil
	if s.syncDelay > 0 {
		k.under = delaySyncs(s.syncDelay)
	}
	c, err := startCluster(ctx, dir, k, s.members)
	if err != nil {
		return err
	}
	z := &zoneRun{zoneSetting: s, cluster: c, pass: pass}
	defer func() {
		closeAll(z.clients)
		err = errors.Join(err, c.stop())
	}()
	if err := z.prepare(ctx); err != nil {
		return err
	}
	for _, phase := range []struct {
		quantities []string
		measure    func(context.Context, int) (figures, error)
	}{{loadedZoneRows, z.measureLoaded}, {idleZoneRows, z.measureIdle}} {
		if !o.wants(s.rows(phase.quantities)...) {
			continue
		}
		seen, err := z.underOneLeader(ctx, phase.measure)
		if err != nil {
			return err
		}
		for _, quantity := range phase.quantities {
			unit := "ms"
			if quantity == zoneCPURow {
				unit = "us"
			}
			results.add(s.row(quantity), unit, lowerIsBetter, k.name, seen[quantity])
		}
	}
	return c.checkWrites(ctx, z.load.Writes())
}

func (z *zoneRun) prepare(ctx context.Context) (err error) {
	for _, endpoint := range z.cluster.endpoints() {
		client, err := connect(endpoint)
		if err != nil {
			return err
		}
		z.clients = append(z.clients, client)
	}
	if z.load, err = zoneload.Create(ctx, z.clients); err != nil {
		return err
	}
	_, err = z.load.Steady(ctx, z.perSecond, zoneWarmUp) // the members open their connections on demand
	return err
}

// underOneLeader repeats a measurement during which there was an election, because it would mix the roles.
func (z *zoneRun) underOneLeader(ctx context.Context, measure func(ctx context.Context, leader int) (figures, error)) (figures, error) {
	const attempts = 3
	for range attempts {
		leader, term, err := z.leadership(ctx)
		if err != nil {
			return nil, err
		}
		seen, err := measure(ctx, leader)
		if err != nil {
			return nil, err
		}
		if leaderAfter, termAfter, err := z.leadership(ctx); err != nil || (leaderAfter == leader && termAfter == term) {
			return seen, err
		}
		fmt.Fprintf(os.Stderr, "%s has elected a leader during the measurement\n", z.cluster.kind.name)
	}
	return nil, fmt.Errorf("there was an election in each of %d measurements", attempts)
}

func (z *zoneRun) leadership(ctx context.Context) (leader int, term uint64, err error) {
	m, err := z.cluster.leader(ctx)
	if err != nil {
		return 0, 0, err
	}
	leader = slices.Index(z.cluster.members, m)
	answer, err := z.clients[leader].Get(ctx, "none")
	if err != nil {
		return 0, 0, err
	}
	return leader, answer.Header.RaftTerm, nil
}

func (z *zoneRun) measureLoaded(ctx context.Context, leader int) (figures, error) {
	var seen []zoneload.Latencies
	cpu, err := z.cluster.inTurn(ctx, z.pass, func() (err error) {
		if seen, err = z.load.Steady(ctx, z.perSecond, zoneLoadLength); err != nil {
			return err
		}
		return z.cluster.calmDown(ctx) // what the members have left for later counts
	})
	if err != nil {
		return nil, err
	}
	var followers zoneload.Latencies
	for _, at := range slices.Concat(seen[:leader], seen[leader+1:]) {
		followers.Updates = append(followers.Updates, at.Updates...)
		followers.Events = append(followers.Events, at.Events...)
		followers.Gets = append(followers.Gets, at.Gets...)
	}
	return figures{
		followerUpdateRow: median(followers.Updates), followerEventRow: median(followers.Events), followerGetRow: median(followers.Gets),
		leaderUpdateRow: median(seen[leader].Updates),
		zoneCPURow:      float64(cpu.Microseconds()) / (zoneLoadLength.Seconds() * float64(z.perSecond)),
	}, nil
}

func (z *zoneRun) measureIdle(ctx context.Context, leader int) (figures, error) {
	follower := (leader + 1) % z.members
	renew, err := z.load.Renewal(ctx, follower)
	if err != nil {
		return nil, err
	}
	if err := z.pass(); err != nil {
		return nil, err
	}
	seen := figures{}
	for quantity, sample := range map[string]func() (float64, error){
		followerOverlapRow: func() (float64, error) { return z.load.Overlapping(ctx, follower, z.roundTrip) },
		leaderOverlapRow:   func() (float64, error) { return z.load.Overlapping(ctx, leader, z.roundTrip) },
		renewalRow:         renew,
	} {
		if seen[quantity], err = z.medianOf(ctx, sample); err != nil {
			return nil, err
		}
	}
	return seen, nil
}

// medianOf pauses before each sample, until the messages and syncs of the one before have ended.
func (z *zoneRun) medianOf(ctx context.Context, sample func() (float64, error)) (float64, error) {
	const fewest, length = 7, 500 * time.Millisecond
	var samples []float64
	for begun := time.Now(); len(samples) < fewest || time.Since(begun) < length; {
		if err := wait(ctx, z.roundTrip+z.syncDelay+5*time.Millisecond); err != nil {
			return 0, err
		}
		took, err := sample()
		if err != nil {
			return 0, err
		}
		samples = append(samples, took)
	}
	return median(samples), nil
}
