package engine

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"muster/kvserver/report"
	"muster/provision/internal/host/actual"
)

// recordLimit is how long a host with a hanging disk can delay an operation by its record.
const recordLimit = 5 * time.Second

// longestReason keeps the records small, which each status reads. A pipeline must not fail for the long message of a commit.
const longestReason = 500

// Script is as provision.Script.
type Script struct {
	ID, Name string
	Ends     bool
}

// record is what a run leaves on the hosts about itself.
type record struct {
	once      sync.Once
	operation actual.Operation
	begun     atomic.Bool
	failed    atomic.Bool
}

func (r *Run) recorded() actual.Operation {
	r.record.once.Do(func() {
		user, machine := operator()
		r.record.operation = actual.Operation{
			ID: rand.Text()[:12], Time: time.Now().UTC(), Command: r.Operation, User: user, Machine: machine,
			Release: report.Release(), Result: actual.Unfinished,
			Reason: strings.ToValidUTF8(r.Reason[:min(len(r.Reason), longestReason)], ""),
		}
		if r.Script.ID != "" {
			r.record.operation.ID, r.record.operation.Command = r.Script.ID, r.Script.Name
		}
	})
	return r.record.operation
}

// BeginRecord notes on a controller that this run is about to change it.
func (h *Host) BeginRecord(ctx context.Context) {
	h.recording.Do(func() {
		h.run.record.begun.Store(true)
		if !slices.Contains(h.run.APIServers, h) {
			h.store(ctx, h.run.recorded(), slices.Contains([]string{"adopt", "apply", "recover", "replace", "restore"}, h.run.Operation))
		}
	})
}

// RecordFailure is for work on a host that is no step.
func (h *Host) RecordFailure() { h.run.RecordFailure() }

// RecordFailure is for a failure outside of the steps.
func (r *Run) RecordFailure() { r.record.failed.Store(true) }

// ErrIncomplete matches the error of an operation that has succeeded on all hosts that it has not left out.
var ErrIncomplete = errors.New("hosts were left out")

// EndRecord tells all controllers how the run has ended, unless it has changed none, and no member.
func (r *Run) EndRecord(incomplete bool) {
	locked := slices.ContainsFunc(r.Hosts, func(h *Host) bool { return h.lock != nil })
	if !r.record.begun.Load() && (!locked || r.Changes() == 0) {
		return
	}
	if r.Script.ID != "" && !r.Script.Ends { // the script may go on, also after a failure
		return
	}
	operation := r.recorded()
	switch {
	case errors.Is(r.hooks.err, context.Canceled):
		operation.Result = "interrupted"
	case r.hooks.err != nil && !errors.Is(r.hooks.err, ErrIncomplete), r.record.failed.Load():
		operation.Result = "failed"
	case incomplete:
		operation.Result = "incomplete"
	default:
		operation.Result = "ok"
	}
	var wg sync.WaitGroup
	for _, h := range r.Hosts {
		wg.Go(func() { h.store(context.Background(), operation, false) })
	}
	wg.Wait()
}

func (h *Host) store(ctx context.Context, operation actual.Operation, creates bool) {
	if h.Remote == nil || h.Remote.Privilege().Problem != "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, recordLimit)
	defer cancel()
	if _, err := h.Remote.Run(ctx, operation.Store(h.Want.Paths.Operations, creates)); err != nil {
		h.run.Log.Info("cannot record the operation", "host", h.Name, "error", err)
	}
}
