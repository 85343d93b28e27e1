//go:build simulation

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"muster/kvserver/internal/maintenance/comparemembers"
	"muster/kvserver/test/chaos/cluster"
	"muster/kvserver/test/chaos/disk"
	"muster/kvserver/test/chaos/faults"
	"muster/kvserver/test/chaos/liveness"
	"muster/kvserver/test/chaos/report"
	"muster/kvserver/test/chaos/simulation"
	"muster/kvserver/test/support/testlog"
)

var (
	episodeFlag = flag.Int("episode", 0, "number of the first episode")
	faultsFlag  = flag.String("faults", "", "run only these kinds of faults")
)

// Only one of tlsEvery clusters has TLS, behind which the network cannot find the moment for a fault.
const tlsEvery = 5

// TestEpisodes runs those of one cluster.
func TestEpisodes(t *testing.T) {
	inBubble(t, func(ctx context.Context) error {
		o, number := options{seed: *seedFlag, dir: *dirFlag, only: *faultsFlag, disks: true}, *episodeFlag/clusterAge
		world, err := simulation.New(simulation.Options{Dir: o.dir, TLS: number%tlsEvery == 2, Slowdown: 1, BackupEvery: 2 * time.Second})
		if err != nil {
			return err
		}
		s := &stage{options: o, exits: map[string]int{}, clock: liveness.SteadyClock(), founded: number, simulator: world}
		s.epilogue = epilogue{s, world.Bucket, rand.New(rand.NewPCG(o.seed, uint64(number)))}.run
		s.kinds, err = o.chosen(slices.Concat(faults.Process(), faults.Network(), faults.Members(), faults.Lasting(), faults.Newcomers(),
			faults.Storage(), faults.LastingStorage(), faults.Backup(world.Bucket)))
		if err != nil {
			return err
		}
		for i := range clusterAge {
			e, err := s.play(ctx, *episodeFlag+i)
			if err != nil {
				return err
			}
			if len(e.Violations) > 0 {
				return errViolated
			}
		}
		return s.discard()
	})
}

// epilogue has the faults that take minutes, or that would give the clients wrong answers.
type epilogue struct {
	*stage
	bucket *simulation.Bucket
	random *rand.Rand
}

func (p epilogue) run(ctx context.Context, e *report.Episode) {
	if p.age < clusterAge {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	if err := p.restoreBackup(ctx); err != nil {
		p.checker(e).Violate("backup", "%v", err)
		return
	}
	endings := []struct {
		name string
		run  func(ctx context.Context, members []*cluster.Member) error
	}{{"long hang", p.hangLong}, {"copied wrong value", p.copyWrongValue}, {"wrong value", p.stopWrongValue}, {"copied wrong value", p.copyWrongValue}}
	ending, members := endings[e.Number/clusterAge%len(endings)], p.cluster.Members()
	p.random.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
	began := e.History.Now()
	if err := ending.run(ctx, members); err != nil {
		p.checker(e).Violate(ending.name, "%v", err)
	}
	e.Faults = append(e.Faults, report.Span{Name: ending.name, From: began, To: e.History.Now()})
}

func allKeys() *pb.RangeRequest { return &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}} }

func sameState(restored, served *pb.RangeResponse) error {
	sameKeys := slices.EqualFunc(restored.Kvs, served.Kvs, func(a, b *mvccpb.KeyValue) bool { return proto.Equal(a, b) })
	if !sameKeys || restored.Header.Revision != served.Header.Revision {
		return fmt.Errorf("the %d restored keys at revision %d differ from the %d of the cluster at revision %d", restored.Count, restored.Header.Revision, served.Count, served.Header.Revision)
	}
	return nil
}

func (p epilogue) restoreBackup(ctx context.Context) error {
	kv, err := p.cluster.KV(p.cluster.Members()[0])
	if err != nil {
		return err
	}
	served, err := kv.Range(ctx, allKeys())
	if err != nil {
		return err
	}
	for pause := 2 * time.Second; pause < time.Minute; pause *= 2 {
		<-time.After(pause)
		var restored *pb.RangeResponse
		if restored, err = p.bucket.Restore(ctx, time.Time{}, allKeys()); err == nil {
			err = sameState(restored, served)
		}
		if err == nil {
			break
		}
	}
	return err
}

func (p epilogue) put(ctx context.Context, through *cluster.Member, key, value string) error {
	kv, err := p.cluster.KV(through)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, liveness.ServiceLimit)
	defer cancel()
	return cluster.Until(ctx, func(ctx context.Context) error {
		_, err := kv.Put(ctx, &pb.PutRequest{Key: []byte(key), Value: []byte(value)})
		return err
	})
}

// hangLong checks that a member whose disk hangs serves its client, tells its status, and stops growing.
func (p epilogue) hangLong(ctx context.Context, members []*cluster.Member) error {
	const periods, seconds = 4, 30
	m := members[0]
	m.Disk.Trouble(disk.Trouble{SyncDelay: time.Hour})
	var before map[stack]int
	rises := map[stack]int{}
	for range periods {
		for range seconds {
			if err := p.put(ctx, m, "hang", ""); err != nil {
				return fmt.Errorf("write through %s: %w", m.Name, err)
			}
			<-time.After(time.Second)
		}
		now := goroutinesByStack()
		for at, count := range now {
			if count > before[at]+1 {
				rises[at]++
			}
			if rises[at] == periods {
				return fmt.Errorf("while the disk of %s hangs, ever more goroutines wait in %v: %d", m.Name, at, count)
			}
		}
		before = now
	}
	if _, err := p.cluster.Status(m); err != nil {
		return fmt.Errorf("read the status of %s: %w", m.Name, err)
	}
	m.Disk.Trouble(disk.Trouble{})
	_, err := p.cluster.Healthy(ctx)
	return err
}

type stack runtime.StackRecord

func (s stack) String() string {
	var names []string
	for _, counter := range (*runtime.StackRecord)(&s).Stack() {
		names = append(names, runtime.FuncForPC(counter).Name())
	}
	return fmt.Sprint(names)
}

// goroutinesByStack shows a growth that the total would hide while other goroutines end.
func goroutinesByStack() map[stack]int {
	records := make([]runtime.StackRecord, 2*runtime.NumGoroutine())
	n, _ := runtime.GoroutineProfile(records)
	counts := map[stack]int{}
	for _, record := range records[:n] {
		counts[stack(record)]++
	}
	return counts
}

// spoil gives a member a wrong value before its sum is stored, as a fault in applying it would.
func (p epilogue) spoil(ctx context.Context, m *cluster.Member) error {
	p.mu.Lock()
	p.spoiled = m.Name
	p.mu.Unlock()
	if err := errors.Join(p.put(ctx, m, "spoiled", "right"), p.cluster.Defragment(ctx, m)); err != nil {
		return err
	}
	m.Kill()
	defer m.Start()
	p.happened(m.Name, "has a wrong value")
	return testlog.PlantValue(m.DataDir(), "spoiled", "right", "wrong")
}

// comparisons is the time for several of them.
const comparisons = 15 * time.Second

func (p epilogue) stopWrongValue(ctx context.Context, members []*cluster.Member) error {
	m := members[0]
	// A value that fills a page of sums keeps its right sum, and is found only after hours. The next one begins a page.
	for attempt := 1; ; attempt++ {
		if err := p.spoil(ctx, m); err != nil {
			return err
		}
		<-time.After(comparisons)
		if _, err := os.Stat(filepath.Join(m.DataDir(), comparemembers.RecordFile)); err == nil {
			break
		} else if attempt == 2 {
			return fmt.Errorf("%s has not stopped: %w", m.Name, err)
		}
	}
	m.Kill()
	if err := p.cluster.Replace(ctx, m); err != nil {
		return err
	}
	_, err := p.cluster.Healthy(ctx)
	return err
}

// copyWrongValue lets a minority return, and get the store of a leader with a wrong value. The stage
// reports it if a member with the right value exits.
func (p epilogue) copyWrongValue(ctx context.Context, members []*cluster.Member) error {
	m, away := members[0], members[1:1+len(members)/2]
	for _, each := range away {
		each.Kill()
	}
	if err := p.spoil(ctx, m); err != nil {
		return err
	}
	if err := p.put(ctx, m, "later", ""); err != nil {
		return err
	}
	lead := func() error {
		if leader, _ := p.cluster.Leader(); leader != nil && leader != m {
			return p.cluster.MoveLeader(ctx, leader, m)
		}
		return nil
	}
	if err := lead(); err != nil {
		return err
	}
	for _, entries := range []int{2 * faults.CatchupEntries, faults.SnapshotCount + faults.CatchupEntries} {
		for range entries {
			if err := p.put(ctx, m, "later", ""); err != nil {
				return err
			}
		}
		<-time.After(comparisons) // the log is cut only as far as the backup has it
	}
	if err := lead(); err != nil { // a member that is far from the others has handed over meanwhile
		return err
	}
	for _, each := range away {
		each.Start()
	}
	<-time.After(comparisons)
	copied, err := p.cluster.Contents(ctx, away[0], "spoiled", 0)
	if err == nil && string(copied.Kvs[0].Value) != "wrong" {
		return fmt.Errorf("the fault has missed: %s has not received the store of %s", away[0].Name, m.Name)
	}
	return err
}
