package rotation

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"sync"
	"time"

	"muster/provision/hint"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/planning"
	"muster/provision/internal/step/install"
	"muster/provision/internal/step/service"
	"muster/provision/plan"
	"muster/provision/remote"
)

// loadPatience is how long a member may keep using what it had before its
// files were changed. musterd reads them for every connection; a server that
// does not is restarted after that.
const loadPatience = time.Second

// awaitLoaded waits until the members of some hosts use what is installed, and
// restarts those that do not by themselves, one at a time.
func (r *Rotation) awaitLoaded(ctx context.Context, hosts []*engine.Host, prove proof) error {
	answers := make([]error, len(hosts))
	var wg sync.WaitGroup
	for i, h := range hosts {
		wg.Go(func() { answers[i] = r.awaitProof(ctx, h, prove, loadPatience) })
	}
	wg.Wait()
	var due []*engine.Host
	for i, h := range hosts {
		var stale *staleError
		switch err := answers[i]; {
		case errors.As(err, &stale):
			h.Note(err.Error() + "; restarting the member")
			due = append(due, h)
		case err != nil:
			return engine.OnHost(h.Name, err)
		}
	}
	if len(due) == 0 {
		return nil
	}
	c, err := r.members.NewClients()
	if err != nil {
		return err
	}
	defer c.Close()
	for _, h := range c.LeaderLast(ctx, due) {
		if err := r.kubernetes.ControlPlane().Turn(ctx, h, func() error { return c.Restart(ctx, h) }); err != nil {
			return err
		}
		if err := r.awaitProof(ctx, h, prove, r.members.Ready.Timeout); err != nil {
			return engine.OnHost(h.Name, fmt.Errorf("after its restart: %w", err))
		}
	}
	return nil
}

// awaitProof asks until the proof is there. A definite no ends the wait after
// the patience given, silence after ReadyTimeout.
func (r *Rotation) awaitProof(ctx context.Context, h *engine.Host, prove proof, patience time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, r.members.Ready.Timeout)
	defer cancel()
	tick := time.NewTicker(service.Poll)
	defer tick.Stop()
	var staleSince time.Time
	var err error
	for {
		if latest := prove(ctx, h); latest == nil || err == nil || ctx.Err() == nil { // a try that was cut off has no cause
			err = latest
		}
		var stale *staleError
		switch {
		case err == nil:
			return nil
		case !errors.As(err, &stale):
			staleSince = time.Time{}
		case staleSince.IsZero():
			staleSince = time.Now()
		case time.Since(staleSince) > patience:
			return err
		}
		select {
		case <-h.Remote.Lost():
			return fmt.Errorf("%s: check the certificates of the member: %w", h.Name, remote.ErrConnectionLost)
		case <-ctx.Done():
			if errors.Is(ctx.Err(), context.Canceled) {
				return fmt.Errorf("%s: check the certificates of the member: %w", h.Name, ctx.Err())
			}
			return hint.Add(fmt.Errorf("%s: the member does not answer within %v (--timeout): %w", h.Name, r.members.Ready.Timeout, err),
				"run muster status to see the state of each member")
		case <-tick.C:
		}
	}
}

// installCertificates writes the certificates and keys that differ, those of a pair together. It
// leaves no mark that a restart is due: this run, or the one that resumes its work, verifies that the
// member uses them.
func (r *Rotation) installCertificates(ctx context.Context, h *engine.Host, which func(name string) bool) error {
	pairs := map[string][]desired.File{}
	var order []string
	for _, c := range fileChanges(h) {
		if !isCertificateFile(c.Name) || !which(path.Base(c.Name)) {
			continue
		}
		stem := strings.TrimSuffix(c.Name, path.Ext(c.Name))
		if pairs[stem] == nil {
			order = append(order, stem)
		}
		for _, f := range h.Want.Files {
			if f.Path == c.Name && len(f.Content) > 0 { // what cannot be signed now stays
				pairs[stem] = append(pairs[stem], f)
			}
		}
	}
	for _, stem := range order {
		if err := install.Write(ctx, h, pairs[stem]); err != nil {
			return err
		}
	}
	return r.installer.Record(ctx, h)
}

func fileChanges(h *engine.Host) []plan.Change {
	return planning.Host{Want: desired.Host{Name: h.Name, Files: h.Want.Files}, Have: h.Facts}.CompareFiles()
}

func anyFile(string) bool { return true }

func onlyTheBundle(name string) bool { return name == "ca.crt" }
