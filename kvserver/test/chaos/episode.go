package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"muster/kvserver/test/chaos/cluster"
	"muster/kvserver/test/chaos/faults"
	"muster/kvserver/test/chaos/history"
	"muster/kvserver/test/chaos/liveness"
	"muster/kvserver/test/chaos/load"
	"muster/kvserver/test/chaos/proxy"
	"muster/kvserver/test/chaos/report"
)

const (
	episodeLength = 10 * time.Second
	// recoveryTimeout is how long a cluster may take to be healthy again, by
	// itself, once everything that was broken is whole.
	recoveryTimeout = 30 * time.Second
	// clusterAge is how many episodes a cluster lives.
	clusterAge = 4
	// The disk space is checked after one of spaceInterval episodes: the last one of the third cluster.
	spaceInterval, spaceEpisode = 4 * clusterAge, 3*clusterAge - 1
)

// sizes are those of the clusters, in turn.
var sizes = []int{3, 5, 3}

// stage is the cluster that episodes happen to.
type stage struct {
	options options
	kinds   []faults.Kind
	cluster *cluster.Cluster
	clock   *liveness.Clock
	dir     string
	age     int
	mixed   bool // members may run earlier releases
	founded int
	term    uint64 // in which the cluster was led last, as far as calm episodes saw

	simulator cluster.Simulator // nil for real processes
	// epilogue has the checks that need a cluster without clients.
	epilogue func(context.Context, *report.Episode)

	mu      sync.Mutex
	spoiled string                    // the member that has been given a wrong value
	notify  func(member, what string) // of the present episode
	exits   map[string]int            // of it that nothing explains, with their number
}

// prepare returns when there is a healthy cluster, and its revision.
func (s *stage) prepare(ctx context.Context, episode int) (int64, error) {
	_, mixed := s.kindsOf(episode)
	if s.cluster != nil && (s.age >= clusterAge || mixed != s.mixed) && !s.options.calm {
		if err := s.discard(); err != nil {
			return 0, err
		}
	}
	if s.cluster == nil {
		s.dir = filepath.Join(s.options.dir, fmt.Sprintf("cluster-%d", s.founded))
		started, err := cluster.Start(cluster.Options{
			Dir: s.dir, Binary: s.options.musterd, Size: sizes[s.founded%len(sizes)], Token: fmt.Sprintf("chaos-%d", s.founded),
			Flags:     []string{"--snapshot-count", fmt.Sprint(faults.SnapshotCount), "--snapshot-catchup-entries", fmt.Sprint(faults.CatchupEntries)},
			Disks:     s.options.disks,
			Simulator: s.simulator,
			Distance:  s.distance(episode),
			Notify:    s.happened,
			Exited:    s.exited,
		})
		if err != nil {
			return 0, fmt.Errorf("start a cluster: %w", err)
		}
		s.cluster, s.age, s.mixed = started, 0, mixed
		s.founded++
	}
	s.age++
	ctx, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	if s.age == 1 && s.founded%4 < 2 { // half of the clusters of one release, and half of the others
		if err := s.cluster.EnableUsers(ctx); err != nil {
			return 0, err
		}
	}
	return s.cluster.Healthy(ctx)
}

// distance returns the delays between the members of a cluster that begins with the episode, or nil. Two of three
// clusters have them. In a calm one, a far leader must not cause an election.
func (s *stage) distance(episode int) func(proxy.Line) time.Duration {
	seed := s.options.seed + uint64(episode)
	if s.options.calm || rand.New(rand.NewPCG(seed, 0)).IntN(3) == 0 {
		return nil
	}
	return proxy.UnequalDistances(seed)
}

func (s *stage) happened(member, what string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.notify != nil {
		s.notify(member, what)
	}
}

func (s *stage) exited(member, why string, unexplained bool) {
	s.happened(member, "exited by itself: "+why)
	s.mu.Lock()
	defer s.mu.Unlock()
	unexplained = unexplained || strings.Contains(why, "check of the data failed") // no fault of a disk changes a value
	if unexplained && member != s.spoiled {
		s.exits[member+": "+why]++
	}
}

func (s *stage) close() error {
	if s.cluster == nil {
		return nil
	}
	err := s.cluster.Close()
	s.cluster = nil
	return err
}

// discard removes the cluster and its data.
func (s *stage) discard() error {
	if err := s.close(); err != nil {
		return err
	}
	return os.RemoveAll(s.dir)
}

// keep moves what a failed episode has left to a place of its own.
func (s *stage) keep(number int) (string, error) {
	if err := s.close(); err != nil {
		return "", err
	}
	dir := filepath.Join(s.options.dir, "failed", fmt.Sprintf("episode-%d", number))
	if err := os.MkdirAll(filepath.Dir(dir), 0o700); err != nil {
		return "", err
	}
	return dir, os.Rename(s.dir, dir)
}

// writePage puts the page that tells of a failed episode beside what was kept.
func writePage(e *report.Episode) error {
	file, err := os.Create(filepath.Join(e.Dir, "episode.html"))
	if err != nil {
		return err
	}
	return errors.Join(e.Page(file), file.Close())
}

// episode has clients work with the cluster while it fails, and judges what they
// saw.
func (s *stage) episode(ctx context.Context, number int) (*report.Episode, error) {
	first, err := s.prepare(ctx, number)
	if err != nil {
		return nil, err
	}
	h := history.New(first, fmt.Sprintf("e%d-", number))
	e := &report.Episode{Number: number, Seed: s.options.seed, Members: len(s.cluster.Members()), History: h}
	s.mu.Lock()
	s.notify = func(member, what string) {
		e.Events = append(e.Events, report.Event{At: h.Now(), Member: member, What: what})
	}
	s.mu.Unlock()
	following, stop := context.WithCancel(ctx)
	var follower sync.WaitGroup
	follower.Go(func() { s.followLeader(following, e) })

	clients := load.Start(s.cluster, h, s.options.seed+uint64(number), s.checker(e).Violate)
	if s.options.calm {
		err = leaveAlone(ctx)
	} else {
		err = s.breakThings(ctx, e)
	}
	clients.Stop()
	stop()
	follower.Wait()
	e.Length = h.Now()
	if s.options.calm {
		s.noElection(e)
	}
	if err == nil {
		err = s.judge(ctx, e, clients)
	}
	if err == nil && len(e.Violations) == 0 {
		s.epilogue(ctx, e)
	}
	s.mu.Lock()
	s.notify = nil
	for exit, times := range s.exits {
		e.Violate("exit", "a member exited %d times without a fault that explains it: %s", times, exit)
	}
	clear(s.exits)
	s.mu.Unlock()
	e.Count()
	return e, err
}

func (s *stage) checkSpace(ctx context.Context, e *report.Episode) {
	if e.Number%spaceInterval == spaceEpisode && !s.mixed && !s.options.calm {
		s.checker(e).SpaceReturns(ctx)
	}
}

// play runs an episode, prints its result, and keeps the files if it has failed.
func (s *stage) play(ctx context.Context, number int) (*report.Episode, error) {
	e, err := s.episode(ctx, number)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("episode %d: %w", number, err), s.close())
	}
	if len(e.Violations) > 0 {
		if e.Dir, err = s.keep(number); err == nil {
			err = writePage(e)
		}
		if err != nil {
			return nil, fmt.Errorf("keep the files of episode %d: %w", number, err)
		}
	}
	fmt.Println(e.Line())
	for _, violation := range e.Violations {
		fmt.Println("  " + violation.String())
	}
	return e, nil
}

// noElection notes a violation when the leader has changed since the last calm
// episode.
func (s *stage) noElection(e *report.Episode) {
	for _, lead := range e.Leads {
		if s.term != 0 && lead.Term != s.term {
			e.Violate("election", "%s was elected in term %d after term %d without a fault", lead.Member, lead.Term, s.term)
		}
		s.term = lead.Term
	}
}

func leaveAlone(ctx context.Context) error {
	select {
	case <-time.After(episodeLength):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// checker returns the liveness checks of an episode.
func (s *stage) checker(e *report.Episode) *liveness.Checker {
	return &liveness.Checker{Cluster: s.cluster, Clock: s.clock, Happened: s.happened, Violate: func(check, format string, args ...any) {
		s.mu.Lock()
		defer s.mu.Unlock()
		e.Violate(check, format, args...)
	}}
}

// breakThings goes through the plan of the episode.
func (s *stage) breakThings(ctx context.Context, e *report.Episode) error {
	scene := &faults.Scene{Cluster: s.cluster, Live: s.checker(e), Happened: s.happened, Binaries: s.binaries()}
	for _, step := range s.plan(e.Number) {
		select {
		case <-time.After(step.Quiet):
		case <-ctx.Done():
		}
		span := report.Span{Name: step.Name(), From: e.History.Now()}
		var running sync.WaitGroup
		errs := make([]error, len(step.Faults))
		for i, fault := range step.Faults {
			running.Go(func() { errs[i] = scene.Run(ctx, s.kinds, fault) })
		}
		running.Wait()
		span.To = e.History.Now()
		for i, err := range errs {
			if err != nil {
				s.checker(e).Violate("recovery", "%s: %v", step.Faults[i], err)
			}
		}
		if step.Settle {
			if !s.recover(ctx, e, step.Name()) {
				e.Faults = append(e.Faults, span)
				return ctx.Err()
			}
			span.Recovery = e.History.Now() - span.To
		}
		e.Faults = append(e.Faults, span)
		if ctx.Err() != nil || s.violated(e) {
			return ctx.Err()
		}
	}
	s.recover(ctx, e, "the last fault")
	return ctx.Err()
}

func (s *stage) violated(e *report.Episode) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(e.Violations) > 0
}

// recover waits until the cluster is healthy, which it has to be in time.
func (s *stage) recover(ctx context.Context, e *report.Episode, after string) bool {
	s.checker(e).Serve(ctx, s.cluster.Members(), "the end of "+after)
	ctx, cancel := s.clock.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	if _, err := s.cluster.Healthy(ctx); err != nil {
		s.checker(e).Violate("recovery", "the cluster is not healthy %v after the end of %s: %v", recoveryTimeout, after, err)
		return false
	}
	return true
}

// followLeader notes who leads.
func (s *stage) followLeader(ctx context.Context, e *report.Episode) {
	var last report.Lead
	for ctx.Err() == nil {
		if leader, term := s.cluster.Leader(); leader != nil && (leader.Name != last.Member || term != last.Term) {
			last = report.Lead{At: e.History.Now(), Member: leader.Name, Term: term}
			e.Leads = append(e.Leads, last)
		}
		select {
		case <-time.After(s.cluster.Pace(100 * time.Millisecond)):
		case <-ctx.Done():
		}
	}
}

// judge compares what the clients saw with what the members hold.
func (s *stage) judge(ctx context.Context, e *report.Episode, clients *load.Load) error {
	ctx, cancel := context.WithTimeout(ctx, 2*recoveryTimeout)
	defer cancel()
	if len(e.Violations) > 0 {
		// The members may not answer any more. What was seen until then tells more.
		e.Violations = append(e.History.Judge(clients.Abandon(), nil), e.Violations...)
		return nil
	}
	last, err := s.cluster.Healthy(ctx)
	if err == nil {
		err = clients.Finish(last, recoveryTimeout)
	}
	if err != nil {
		e.Violate("recovery", "%v", err)
		e.Violations = append(e.History.Judge(clients.Abandon(), nil), e.Violations...)
		return nil
	}
	contents, err := s.compareMembers(ctx, e, last)
	if err != nil {
		e.Violate("recovery", "compare the members: %v", err)
	}
	e.Violations = append(e.History.Judge(last, contents), e.Violations...)
	s.checker(e).LeasesExpire(ctx)
	if len(e.Violations) > 0 {
		return nil // the cluster is kept as it is
	}
	return s.cluster.Clear(ctx, e.History.Prefix)
}

// compareMembers returns what each member holds at a revision, after comparing
// their hashes.
func (s *stage) compareMembers(ctx context.Context, e *report.Episode, last int64) (contents []history.Contents, err error) {
	for _, m := range s.cluster.Members() {
		response, err := s.cluster.Contents(ctx, m, e.History.Prefix, last)
		if err != nil {
			return nil, fmt.Errorf("read all keys from %s: %w", m.Name, err)
		}
		contents = append(contents, history.Contents{Member: m.Name, KVs: response.GetKvs()})
	}
	hashes, err := s.cluster.Hashes(ctx, last)
	if err == nil && len(slices.Compact(slices.Clone(hashes))) > 1 {
		e.Violate("hash", "the members' hashes at revision %d differ: %x", last, hashes)
	}
	return contents, err
}
