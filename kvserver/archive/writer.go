package archive

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"filippo.io/age"
	"github.com/hashicorp/raft"
	"github.com/jonboulle/clockwork"

	"muster/kvserver/hint"
	"muster/kvserver/internal/backup/objectstore"
	"muster/kvserver/internal/base/platform"
	"muster/kvserver/internal/store/machine"
)

// Source is the member that writes the archive.
type Source interface {
	Cluster() uint64
	Member() uint64
	Leading() (term uint64, ok bool)
	Committed(after uint64, bytes int) ([]*raft.Log, error)
	Machine() *machine.Machine
}

// Config says what is archived.
type Config struct {
	Place  Place
	Source Source
	// Token is the --initial-cluster-token of the member. It shows a restore whose backup this is.
	Token string
	// Name is that of the cluster; empty if it is unknown. With it, the writer stays out of the backup of another cluster.
	Name string
	// Linearize proves that the member has every acknowledged write; nil to trust Source.Leading.
	Linearize func(context.Context) error
	// Export writes the state of an image as an etcd snapshot.
	Export func(ctx context.Context, image *machine.Image, to io.Writer) error
	// Every is how often new entries are written.
	Every time.Duration
	// Keep is how long the archive reaches back.
	Keep time.Duration
	// KeepDaily and KeepMonthly are as in Retention.
	KeepDaily, KeepMonthly int
	// Dir is a directory for the data that is restored to verify the archive. It is created
	// and deleted.
	Dir string
	// DiskRecord, unless empty, is a file that remembers on which disk a directory as Place is.
	DiskRecord string
	// Archived, unless nil, receives the index of the last entry in the archive.
	Archived func(index uint64)
	// Recipient encrypts the objects; nil for no encryption.
	Recipient age.Recipient
	Metrics   *Metrics
	Clock     clockwork.Clock
	Logger    *slog.Logger

	// Platform is nil, except in a simulation.
	Platform *platform.Platform
}

// clusterName is the name of the cluster in the archive.
func clusterName(s Source) string { return strconv.FormatUint(s.Cluster(), 16) }

// Writer is the part of one member in the continuous backup: it uploads while the member leads,
// follows the progress of the leader otherwise, and verifies.
type Writer struct {
	config Config
	store  objectstore.Store
	// requests ask for an attempt at once, and receive its result.
	requests chan chan<- error
	// stall is how long a round may make no progress.
	stall time.Duration
}

const (
	shortestStall, longestStall = 5 * time.Second, 10 * time.Second
	// stalledTries is how often a round is begun in one interval.
	stalledTries = 3
	// electionCheck is how soon a new leader begins, if the interval is longer.
	electionCheck = 10 * time.Second
)

// NewWriter opens the store, without contacting it.
func NewWriter(c Config) (*Writer, error) {
	store, err := c.openStore()
	if err != nil {
		return nil, err
	}
	if c.Archived == nil {
		c.Archived = func(uint64) {}
	}
	return &Writer{config: c, store: store, requests: make(chan chan<- error), stall: min(max(c.Every, shortestStall), longestStall)}, nil
}

func (c Config) openStore() (objectstore.Store, error) {
	if c.Platform == nil {
		return c.Place.open(c.DiskRecord)
	}
	simulated := objectstore.Environment{Dial: c.Platform.Dial}
	simulated.Role.Endpoint = c.Platform.RoleEndpoint
	return simulated.OpenBucket(objectstore.BucketConfig(c.Place))
}

// Failure returns why the last round of this member has failed; nil if it has not, or if the member does not lead.
func (w *Writer) Failure() error {
	if err := w.config.Metrics.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// Postponed returns why this member has given up its last verification; nil if it has not.
func (w *Writer) Postponed() error {
	if err := w.config.Metrics.postponed.Load(); err != nil {
		return *err
	}
	return nil
}

func (w *Writer) uploader() *uploader {
	return &uploader{Config: w.config, store: w.store, watchdog: objectstore.Watchdog{Pause: w.stall}}
}

// Run writes the archive until the context ends. What fails is repeated.
func (w *Writer) Run(ctx context.Context) {
	var others sync.WaitGroup
	defer others.Wait()
	others.Go(func() { (&verifier{Config: w.config, store: w.store}).run(ctx) })
	f := &follower{Config: w.config, store: w.store}
	others.Go(func() { f.run(ctx) })
	if filepath.IsAbs(w.config.Place.URL) {
		others.Go(func() { f.watchDirectory(ctx) })
	}
	u := w.uploader()
	defer u.resign()
	ticker := w.config.Clock.NewTicker(w.config.Every)
	defer ticker.Stop()
	elections := w.config.Clock.NewTicker(electionCheck)
	defer elections.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.Chan():
			_ = u.step(ctx) // it is logged and counted
		case <-elections.Chan():
			if term, leads := u.Source.Leading(); !leads || term != u.term {
				_ = u.step(ctx)
			}
		case result := <-w.requests:
			if u.pause = (backoff{}); u.next != nil {
				u.next.checkPause = 0
			}
			result <- u.step(ctx)
		}
	}
}

// step is the work of one interval. It reports its result in the log and the metrics.
func (u *uploader) step(ctx context.Context) error {
	term, leads := u.Source.Leading()
	if !leads {
		u.resign()
		return errDeposed
	}
	u.term = term
	err := u.round(ctx, term, u.failure != nil)
	for try := 1; try < stalledTries && errors.Is(err, objectstore.ErrStalled); try++ {
		err = u.round(ctx, term, true)
	}
	switch {
	case ctx.Err() != nil || errors.Is(err, errDeposed):
		return errDeposed
	case err != nil:
		u.Metrics.failures.Inc()
		if u.failure == nil || hint.Of(err) != hint.Of(u.failure) && !errors.Is(err, errPaused) {
			u.Logger.Warn("the continuous backup is behind; retrying", "to", u.Place.URL, "error", err, "hint", hint.Of(err))
		}
	case u.failure != nil:
		u.Logger.Info("the continuous backup is complete again", "to", u.Place.URL)
	}
	if u.failure = err; !errors.Is(err, errPaused) {
		u.Metrics.failure.Store(&err)
	}
	return err
}

func (u *uploader) round(ctx context.Context, term uint64, thorough bool) error {
	stalled := func(err error) {
		u.Metrics.failure.Store(&err)
		u.Logger.Warn("the continuous backup is stuck; beginning again", "to", u.Place.URL, "error", err, "hint", hint.Of(err))
	}
	return u.watchdog.Run(ctx, stalled, func(ctx context.Context) error {
		err := u.attempt(ctx, term, thorough)
		if errors.Is(err, errOvertaken) {
			err = u.attempt(ctx, term, true)
		}
		if errors.Is(err, errDamaged) {
			err = u.attempt(ctx, term, false)
		}
		return err
	})
}

// inBackground runs a job, which outlasts the round that has started it. No write waits for it, so it may pause longer.
func (u *uploader) inBackground(ctx context.Context, what string, work func(context.Context) error) error {
	watchdog := objectstore.Watchdog{Pause: objectstore.LongestPause * u.watchdog.Pause}
	return watchdog.Run(ctx, func(err error) {
		u.Logger.Warn(what+" of the continuous backup is stuck, and is abandoned", "in", u.Place.URL, "error", err, "hint", hint.Of(err))
	}, work)
}
