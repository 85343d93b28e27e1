package archive_test

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"

	"muster/kvserver"
	"muster/kvserver/archive"
	"muster/kvserver/report"
)

const keptDays, keptMonths = 20, 12

// year is a cluster whose backup has keepDaily and keepMonthly.
type year struct {
	*simulation
	// etcd is the ID of the cluster while that is its server, and revision its revision.
	etcd     string
	revision int64
	sent     report.Sent
	replaced []string
	// saved has the revision at each backup that was made with a correct clock.
	saved map[time.Time]int64
}

func (y *year) clusterID() string {
	if y.etcd != "" {
		return y.etcd
	}
	spans, err := archive.History(y.Context(), y.open())
	check(y.T, err)
	return spans[len(spans)-1].Cluster
}

func (y *year) open() archive.Store {
	store, err := y.store.place.Open()
	check(y.T, err)
	return store
}

// restoreToMusterd continues with a new cluster from a snapshot of the first one.
func (y *year) restoreToMusterd(file string) {
	y.replaced, y.etcd = append(y.replaced, y.clusterID()), ""
	servers, client := start(y.T, func(c *kvserver.Config) {
		c.RestoreSnapshot, c.RestoreID, c.InitialClusterToken = file, fmt.Sprint(len(y.replaced)), fmt.Sprint("t", len(y.replaced))
		c.RestoreReplaces = strings.Join(y.replaced, ",")
	}, filepath.Join(y.TempDir(), "data"))
	y.client, y.source = client, datedSource{leader(y.T, servers).Replica(), map[uint64]time.Time{}}
	y.elect()
}

func (y *year) changeToEtcd() {
	y.replaced, y.etcd = append(y.replaced, y.clusterID()), "e7cd"
}

func (y *year) backUp() {
	if y.etcd == "" {
		y.run(1, 0)
		check(y.T, y.step(y.Context())) // it takes over the snapshot, and prunes
		y.revision = y.source.Machine().Revision()
	} else {
		y.revision++
		sender := archive.Sender{
			Place: y.store.place, Keep: reach, KeepDaily: keptDays, KeepMonthly: keptMonths, Window: time.Minute, Replaces: y.replaced,
			Progress: func() {}, Revision: func(context.Context) (int64, error) { return y.revision, nil },
		}
		content := snapshotAt(y.revision)
		y.sent = sender.Send(y.Context(), archive.Scheduled{
			ClusterID: y.etcd, Time: y.clock.Now(), Revision: y.revision, Size: int64(len(content)), Content: bytes.NewReader(content),
		}, y.sent)
		if y.sent.Error+y.sent.Warning != "" {
			y.Fatalf("%+v", y.sent)
		}
	}
	if y.clock.by == 0 {
		y.saved[y.truth.Now()] = y.revision
	}
}

// mustHavePeriods asks for the end of each of the last days or months before the reach.
func (y *year) mustHavePeriods(layout string, count int) {
	periods := map[string][]time.Time{}
	for at := range y.saved {
		periods[at.UTC().Format(layout)] = append(periods[at.UTC().Format(layout)], at)
	}
	stored := map[string]bool{}
	for _, o := range y.store.find("/snapshot-") {
		stored[o.LastModified.UTC().Format(layout)] = true
	}
	for _, period := range slices.Backward(slices.Sorted(maps.Keys(periods))) {
		last := slices.MaxFunc(periods[period], time.Time.Compare)
		if y.truth.Since(last) < reach || count == 0 {
			continue
		}
		count--
		state, err := archive.Point{At: last.Add(time.Minute)}.Save(y.Context(), y.open(), filepath.Join(y.TempDir(), "state.db"), nil)
		if err != nil || !stored[period] || state.Time.UTC().Format(layout) != period ||
			!slices.ContainsFunc(periods[period], func(at time.Time) bool { return y.saved[at] == state.Revision }) {
			y.Fatalf("on %v, the end of %s gives %+v (%v)", y.truth.Now(), period, state, err)
		}
		if y.truth.Since(last) > 15*day && y.etcd == "" && len(y.replaced) < 2 && !state.Periodic {
			y.Fatalf("%s is restored from more than a snapshot, or does not say so: %+v", period, state)
		}
	}
}

func TestDaysAndMonthsStay(t *testing.T) {
	t.Parallel()
	for seed := range uint64(2) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			y := &year{simulation: newSimulationSince(t, 402*day), saved: map[time.Time]int64{}}
			y.daily, y.monthly = keptDays, keptMonths
			y.truth.Advance(y.truth.Until(y.truth.Now().Truncate(day).Add(day + time.Hour)))
			y.elect()
			y.backUp()
			first := filepath.Join(t.TempDir(), "first.db")
			_, err := archive.Point{}.Save(t.Context(), y.open(), first, nil)
			check(t, err)
			events := []func(){func() { y.restoreToMusterd(first) }, y.changeToEtcd}
			if seed%2 == 1 {
				slices.Reverse(events)
			}
			days := []int{60 + random.IntN(100), 200 + random.IntN(100)}
			jumps := []int{45, days[0] + 25, 380}
			for today := 1; today < 400; today++ {
				for range 2 {
					y.truth.Advance(12 * time.Hour)
					y.backUp()
				}
				y.clock.by = 0
				switch {
				case len(days) > 0 && today >= days[0]:
					y.truth.Advance(time.Hour)
					events[0]()
					days, events = days[1:], events[1:]
				case len(jumps) > 0 && today >= jumps[0]:
					y.clock.by, jumps = 365*day, jumps[1:]
				case random.IntN(40) == 0: // the cluster is off
					pause := 1 + random.IntN(9)
					pause = min(pause, 399-today)
					y.truth.Advance(time.Duration(pause) * day)
					today += pause
				case today%50 == 0:
					y.mustHavePeriods(time.DateOnly, keptDays-1) // a day with a wrong clock counts, but has no time to ask for
				}
				// A writer that has ended leaves its objects, so there are two sets.
				if all := y.store.find(""); len(all) > 2*(keptDays+keptMonths+50) {
					t.Fatalf("day %d has %d objects: %v", today, len(all), keysOf(all))
				}
			}
			y.mustHavePeriods(time.DateOnly, keptDays-1)
			y.mustHavePeriods("2006-01", keptMonths)
			t.Logf("%d objects", len(y.store.find("")))
		})
	}
}

func keysOf(objects []*gofakes3.Content) (keys []string) {
	for _, o := range objects {
		keys = append(keys, o.Key)
	}
	return keys
}

// The count is that of plan.
func TestShorterRetentionDeletesWhatWasCounted(t *testing.T) {
	s := newSimulation(t)
	s.daily = 10
	s.elect()
	s.run(15, day)
	s.run(2, time.Second)
	store, err := s.store.place.Open()
	check(t, err)
	for daily, want := range map[int]int{10: 0, 6: 4, 0: 11} { // the last one is the mark
		if got, err := (archive.Retention{Keep: reach, Daily: daily}).Expired(t.Context(), store, s.truth.Now()); err != nil || got != want {
			t.Errorf("with %d days, %d objects go (%v), want %d", daily, got, err, want)
		}
	}
	s.daily = 0
	s.elect()
	s.run(1, day)
	s.run(1, time.Second)
	s.mustHave(4, "/snapshot-")
	s.mustHave(0, "/thinned-")
}

// A day in the reach whose logs are lost must not pass for one that was meant to have only a snapshot.
func TestThinningHidesNoGap(t *testing.T) {
	s := newSimulation(t)
	s.daily = 10
	s.elect()
	s.run(8, day)
	lost := s.truth.Now().Add(-day / 2)
	s.run(2, time.Second)
	for _, o := range s.store.find("/log-") {
		s.store.remove(o.Key)
	}
	if got, err := s.restore(lost); err == nil {
		t.Errorf("got %v", got)
	}
}
