//go:build simulation

package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"muster/kvserver"
	"muster/kvserver/archive"
	"muster/kvserver/test/chaos/cluster"
	"muster/kvserver/test/chaos/disk"
	"muster/kvserver/test/chaos/history"
	"muster/kvserver/test/chaos/load"
	"muster/kvserver/test/chaos/simulation"
)

var lifeFlag = flag.Duration("life", 0, "simulated time of TestLife")

const (
	day = 24 // hours
	// lifeSlowdown gives the longest election timeout that musterd accepts.
	lifeSlowdown = 50
	// routineEvery is longer than the shortest lease with that timeout.
	routineEvery = 15 * time.Minute
	// The hours at which the faults begin. The first two last a day, and the outage of the store an hour.
	outageAt, hangAt, absenceAt = 2, 4, day + 8
	// prunedAfter is when the second daily snapshot is certainly older than a week.
	prunedAfter = 9*day + 1
)

// life is one cluster with the default timers of backup, verification, retention and comparison.
type life struct {
	world   *simulation.World
	cluster *cluster.Cluster
	random  *rand.Rand
	born    time.Time

	hanging, away *cluster.Member // nil for none
	repairStore   func()
	moments       []moment
	samples       []sample // one for each hour
	violations    atomic.Int64
}

// moment is what the cluster had at a time.
type moment struct {
	at    time.Time
	state *pb.RangeResponse
}

func TestLife(t *testing.T) {
	inBubble(t, func(ctx context.Context) error {
		l := &life{random: rand.New(rand.NewPCG(*seedFlag, 0)), born: time.Now()}
		if err := l.start(ctx); err != nil {
			return err
		}
		for hour := range int(lifeFlag.Hours()) {
			if err := l.liveHour(ctx, hour); err != nil {
				return fmt.Errorf("hour %d: %w", hour, err)
			}
		}
		l.checkLevels()
		if err := errors.Join(l.checkBackup(ctx), l.cluster.Close()); err != nil || l.violations.Load() == 0 {
			return err
		}
		return errViolated
	})
}

func (l *life) violate(check, format string, args ...any) {
	l.violations.Add(1)
	fmt.Printf("VIOLATION after %v: %s: %s\n", time.Since(l.born).Round(time.Second), check, fmt.Sprintf(format, args...))
}

func (l *life) start(ctx context.Context) (err error) {
	if l.world, err = simulation.New(simulation.Options{Dir: *dirFlag, TLS: true, Slowdown: lifeSlowdown}); err != nil {
		return err
	}
	l.cluster, err = cluster.Start(cluster.Options{
		Dir: filepath.Join(*dirFlag, "life"), Size: 3, Token: "life", Disks: true, Simulator: l.world, Direct: true,
		// The log is cut about twice a day, although few keys are written.
		Flags:  []string{"--compact-hash-check-time", kvserver.Default().CompactHashCheckTime.String(), "--snapshot-count", "250", "--snapshot-catchup-entries", "100"},
		Notify: func(member, what string) { l.violate("start", "%s %s", member, what) },
		Exited: func(member, why string, _ bool) { l.violate("exit", "%s: %s", member, why) },
	})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, routineEvery)
	defer cancel()
	_, err = l.cluster.Healthy(ctx)
	return err
}

func (l *life) liveHour(ctx context.Context, hour int) error {
	end := l.born.Add(time.Duration(hour+1) * time.Hour)
	ctx, cancel := context.WithDeadline(ctx, end.Add(time.Hour))
	defer cancel()
	if err := l.change(ctx, hour); err != nil {
		return err
	}
	if hour%day == day/2 {
		if err := l.runClients(ctx, hour); err != nil {
			return err
		}
	}
	for time.Now().Before(end) {
		if err := l.routine(ctx); err != nil {
			return err
		}
	}
	return l.measure(ctx, hour)
}

// change begins and ends the faults, and renews the certificates.
func (l *life) change(ctx context.Context, hour int) error {
	leader, _ := l.cluster.Leader()
	if leader == nil {
		return errors.New("no member leads")
	}
	switch hour {
	case hangAt:
		l.hanging = leader
		l.hanging.Disk.Trouble(disk.Trouble{SyncDelay: 2 * day * time.Hour})
	case hangAt + day:
		l.hanging.Disk.Trouble(disk.Trouble{})
		l.hanging = nil
	case absenceAt:
		l.away = leader
		l.away.Stop(ctx)
	case absenceAt + day:
		l.away.Start()
		l.away = nil
	case outageAt:
		_, l.repairStore = l.world.Bucket.Break(l.random.Uint64())
	case outageAt + 1:
		l.repairStore()
	}
	if hour%(2*day) == day {
		return l.world.RenewCertificates()
	}
	return nil
}

// routine writes through any member that runs, and waits until the lease of one key has expired.
func (l *life) routine(ctx context.Context) error {
	m := l.away
	for members := l.cluster.Members(); m == l.away; {
		m = members[l.random.IntN(len(members))]
	}
	kv, err := l.cluster.KV(m)
	if err != nil {
		return err
	}
	leases, err := l.cluster.Leases(m)
	if err != nil {
		return err
	}
	serving, cancel := context.WithTimeout(ctx, routineEvery)
	defer cancel()
	if err := cluster.Until(serving, func(ctx context.Context) error { return l.write(ctx, kv, leases) }); err != nil {
		return fmt.Errorf("write through %s: %w", m.Name, err)
	}
	<-time.After(routineEvery)
	state, err := kv.Range(ctx, allKeys())
	if err != nil {
		return fmt.Errorf("read through %s: %w", m.Name, err)
	}
	if first := state.Kvs[0]; first.Lease != 0 {
		l.violate("lease not expired", "%s still exists", first.Key)
	}
	const momentEvery = 40 // routines, on average
	if len(l.moments) == 0 || l.random.IntN(momentEvery) == 0 {
		l.moments = append(l.moments, moment{time.Now(), state})
	}
	return nil
}

func (l *life) write(ctx context.Context, kv pb.KVClient, leases pb.LeaseClient) error {
	lease, err := leases.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: 1})
	if err != nil {
		return err
	}
	if _, err := kv.Put(ctx, &pb.PutRequest{Key: fmt.Append(nil, "event/", lease.ID), Lease: lease.ID}); err != nil {
		return err
	}
	value := strings.Repeat(time.Now().String(), 1+l.random.IntN(80))
	put, err := kv.Put(ctx, &pb.PutRequest{Key: fmt.Append(nil, "object/", l.random.IntN(20)), Value: []byte(value)})
	if err == nil {
		_, err = kv.Compact(ctx, &pb.CompactionRequest{Revision: put.Header.Revision - 1})
	}
	return err
}

// runClients lets the clients of the episodes work for some seconds, and judges their history.
func (l *life) runClients(ctx context.Context, hour int) error {
	absent := cmp.Or(l.away, l.hanging)
	first, err := l.cluster.HealthyWithout(ctx, absent)
	if err != nil {
		return err
	}
	h := history.New(first, fmt.Sprintf("h%d-", hour))
	clients := load.Start(l.cluster, h, l.random.Uint64(), l.violate)
	<-time.After(episodeLength / 2)
	clients.Stop()
	<-time.After(time.Second) // for the writes that were under way
	last, err := l.cluster.HealthyWithout(ctx, absent)
	if err = errors.Join(err, clients.Finish(last, recoveryTimeout)); err != nil {
		return err
	}
	for _, violation := range h.Judge(last, nil) {
		l.violate(violation.Check, "%s", violation.Text)
	}
	return l.cluster.Clear(ctx, h.Prefix)
}

func (l *life) checkBackup(ctx context.Context) error {
	week := kvserver.Default().Archive.Keep
	count := 0
	for _, m := range l.moments {
		if time.Since(m.at) > week {
			continue
		}
		restored, err := l.world.Bucket.Restore(ctx, m.at, allKeys())
		if err == nil {
			err = sameState(restored, m.state)
		}
		if count++; err != nil {
			l.violate("backup", "restore %v: %v", m.at, err)
		}
	}
	spans, err := archive.History(ctx, l.world.Bucket.Store)
	if err != nil {
		return err
	}
	if len(spans) != 1 {
		l.violate("backup", "it has %d parts, with gaps between them", len(spans))
		return nil
	}
	reach, age := time.Since(spans[0].From), time.Since(l.born)
	fmt.Printf("the backup reaches back %.0f hours; %d moments were restored\n", reach.Hours(), count)
	if reach < min(week, age-time.Hour) || reach > prunedAfter*time.Hour {
		l.violate("backup", "after %v it reaches back %v", age, reach)
	}
	return nil
}
