package comparemembers

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"muster/kvserver/internal/store/machine"
	"muster/kvserver/internal/store/mvcc"
)

// store answers by the words of its member in a test.
type store struct {
	words    string
	verified time.Time
	steps    int
}

func (s *store) is(word string) bool { return slices.Contains(strings.Fields(s.words), word) }

func (s *store) HashKV(ctx context.Context, rev int64) (mvcc.KVHash, error) {
	if s.is("misremembered") {
		s.words = "A"
	}
	return s.HashAt(ctx, rev)
}

func (s *store) HashAt(_ context.Context, rev int64) (mvcc.KVHash, error) {
	h := mvcc.KVHash{Hash: uint32(s.words[0]), Revision: 10, Compacted: 5}
	switch {
	case s.is("unhashable"):
		return h, errors.New("too many open files")
	case s.is("lags") && rev > 9:
		return h, mvcc.ErrFutureRev
	case s.is("lags") || rev == 9:
		h.Hash, h.Revision = 'A', 9
	case s.is("compacted"):
		h.Compacted = 7
	}
	return h, nil
}

func (s *store) VerifyStep(context.Context, time.Time) (bool, error) {
	if s.steps++; s.is("damaged") {
		return false, mvcc.ErrDamaged
	}
	if s.is("unreadable") {
		return false, errors.New("too many open files")
	}
	return false, nil
}

func (s *store) Verified() time.Time { return s.verified }

func (s *store) UnconfirmedCopy() uint64 { return uint64(strings.Count(s.words, " copy")) }

func (s *store) ConfirmCopy(uint64) error {
	s.words = strings.Replace(s.words, " copy", "", 1)
	return nil
}

// cluster has a member for each description: its hash, and what else is true of it.
func cluster(t *testing.T, descriptions string) (checkers []*Checker) {
	var members []machine.Member
	conns := map[uint64]*grpc.ClientConn{}
	for i, words := range strings.Split(descriptions, ", ") {
		own := &store{words: words}
		members = append(members, machine.Member{ID: uint64(i + 1), Name: fmt.Sprint(i), Learner: own.is("learner")})
		c := New(Config{
			Self: uint64(i + 1), Store: own, Members: func() []machine.Member { return members },
			Conn: func(_ context.Context, member uint64) (grpc.ClientConnInterface, error) {
				if conns[member] == nil {
					return nil, errors.New("it is down")
				}
				return conns[member], nil
			},
			Interval: time.Millisecond, Patience: 50 * time.Millisecond, OnDamage: func(context.Context) {}, Logger: slog.New(slog.DiscardHandler),
		})
		c.verifyStep(t.Context(), time.Now())
		checkers = append(checkers, c)
		if own.is("down") {
			continue
		}
		server := grpc.NewServer()
		if service := NewService(server); !own.is("starts") {
			service.Answer(c)
		}
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		go func() { _ = server.Serve(listener) }()
		conn, err := grpc.NewClient(listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			t.Fatal(err)
		}
		conns[uint64(i+1)] = conn
		t.Cleanup(func() { _ = conn.Close(); server.Stop() })
	}
	return checkers
}

// The first member is the one that judges.
func TestWhoStops(t *testing.T) {
	for _, c := range []struct {
		members string
		stops   bool
		named   []string
	}{
		{"A, A, A", false, nil},
		{"B, A, A", true, nil},
		{"A, A, B", false, []string{"2"}},
		{"A, B, C", false, []string{""}},
		{"A, B", false, []string{""}},
		{"A", false, nil},
		{"B, A, A down", false, []string{""}},
		{"B, A, A learner", false, []string{""}},
		{"B learner, A", true, nil},
		{"B, A starts, A starts", false, nil},
		{"B, A lags, A lags", false, nil},
		{"B lags, A, A", false, nil},
		{"B compacted, A, A", false, nil},
		{"B, A compacted, A compacted", false, nil},
		{"B, A, A, A, B", true, nil},
		{"B, A, A, A down, B", false, []string{""}},
		{"B, A, A, B", false, []string{""}},
		{"B, A, A copy", false, []string{""}},
		{"A, B, A copy", false, []string{""}},
		{"A copy, B, A", false, []string{""}},
		{"B, A copy, A copy", false, []string{""}},
		{"B copy, A, A", true, nil},
		{"A copy, A copy, A copy", false, nil},
		{"B, A, A, A copy, A copy", false, []string{""}},
		{"A damaged, A, A copy", true, []string{"0"}},
		{"A damaged, A, A", true, []string{"0"}},
		{"A damaged, A damaged, A", false, []string{"0"}},
		{"A damaged, A, A down", false, []string{"0"}},
		{"A damaged, A", false, []string{"0"}},
		{"A damaged", false, []string{"0"}},
	} {
		t.Run(c.members, func(t *testing.T) {
			checkers := cluster(t, c.members)
			var err error
			for range checkers { // each member has its turn
				err = errors.Join(err, checkers[0].round(t.Context()))
			}
			if named := checkers[0].Differing(); (err != nil) != c.stops || !slices.Equal(named, c.named) {
				t.Errorf("it stops with %v, and names %q", err, named)
			}
		})
	}
}

func TestTheOthersNameAMemberThatStops(t *testing.T) {
	checkers := cluster(t, "A, B, A")
	checkers[1].config.Patience = time.Minute
	if err := checkers[1].Compare(t.Context()); err == nil || !strings.Contains(err.Error(), "differ from those of 0, 2") {
		t.Fatalf("it stops with %v", err)
	}
	if named := checkers[0].Differing(); !slices.Equal(named, []string{"1"}) {
		t.Errorf("another member names %q", named)
	}
	checkers[1].config.Store.(*store).words = "A"
	if err := checkers[0].round(t.Context()); err != nil || len(checkers[0].Differing()) > 0 {
		t.Errorf("with equal data again, it stops with %v and names %q", err, checkers[0].Differing())
	}
}

func TestAPassIsDueTwiceADay(t *testing.T) {
	now := time.Now()
	for age, due := range map[time.Duration]bool{time.Hour: false, 13 * time.Hour: true, -time.Hour: false, -365 * 24 * time.Hour: true} {
		own := &store{words: "A", verified: now.Add(-age)}
		New(Config{Store: own}).verifyStep(t.Context(), now)
		if (own.steps > 0) != due {
			t.Errorf("%v after the last pass: %d steps", age, own.steps)
		}
	}
}

func TestWhenACopyBecomesAWitness(t *testing.T) {
	for members, want := range map[string]bool{
		"A copy":                  true,
		"A copy, A, A":            true,
		"A copy, A copy, A copy":  true,
		"A copy, A, A, A, A down": true,
		"A copy, A, B":            false,
		"A copy learner, A, B":    false,
		"A copy, A, A down":       false,
		"A copy, A, A lags":       false,
		"A copy, A, A, A copy, B": false,
	} {
		c := cluster(t, members)[0]
		if got := c.confirmCopy(t.Context()); got != want || (c.config.Store.UnconfirmedCopy() == 0) != want {
			t.Errorf("%s: %v", members, got)
		}
	}
}

func TestWrongHashInMemoryStopsNoMember(t *testing.T) {
	if err := cluster(t, "B misremembered, A, A")[0].CompareOnce(t.Context()); err != nil {
		t.Error(err)
	}
}

// largeStore takes the steps of ten million keys.
type largeStore struct{ store }

func (s *largeStore) VerifyStep(_ context.Context, now time.Time) (bool, error) {
	<-time.After(20 * time.Millisecond)
	if s.steps++; s.steps == 2*10_000_000/256 {
		s.verified = now
	}
	return !s.verified.IsZero(), nil
}

func TestPassOverALargeStoreEndsInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 24*time.Hour-passRest)
		defer cancel()
		own := &largeStore{}
		if New(Config{Store: own, Interval: time.Minute}).Verify(ctx); own.verified.IsZero() {
			t.Errorf("the pass has not ended after %d steps", own.steps)
		}
	})
}

func TestSkippedCheckIsReportedUntilOneSucceeds(t *testing.T) {
	c := cluster(t, "A, A")[0]
	for _, words := range []string{"A unhashable", "A unhashable", "A", "A unreadable", "A"} {
		c.config.Store.(*store).words = words
		c.verifyStep(t.Context(), time.Now())
		if err := c.CompareOnce(t.Context()); err != nil || (c.Skipped() == "") != (words == "A") {
			t.Errorf("%s: skipped %q, error %v", words, c.Skipped(), err)
		}
	}
}
