package kube

import (
	"context"
	"crypto/sha256"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strings"

	"muster/provision/hint"
	"muster/provision/internal/collector"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/hostdata"
	"muster/provision/internal/host/supervisor"
	"muster/provision/remote"
)

// swapScript replaces the manifest $1, which has the hash $2, by its input, which has the hash $3. The other
// arguments are those of stopScript. The kubelet ignores a file that begins with a dot. supervisor.PodFunctions
// says why the kubelet is stopped meanwhile.
var swapScript = strings.ReplaceAll(swapSource, "@stopScript@", stopScript)

//go:embed scripts/swap.sh
var swapSource string

// rewrite gives a static pod its lists, and returns when it is ready with them. Otherwise it gets its old
// manifest back, unless it has no store with that one.
func (p Plane) rewrite(ctx context.Context, c caller) error {
	hadStore := true
	for _, l := range c.stores.Lists {
		if !l.Outdated() {
			continue
		}
		if !c.reachesAny(ctx, l.Want) {
			return engine.Local(hint.Add(fmt.Errorf("%s cannot connect to any of %s, so it keeps its list", c, strings.Join(l.Want, ",")),
				"open the client port of the members for that machine, and run the same command again"))
		}
		hadStore = hadStore && c.reachesAny(ctx, l.URLs())
	}
	old, flags := *c.stores.Manifest, c.stores.Flags()
	next, err := old.With(flags)
	if err != nil {
		return err
	}
	if err := p.swap(ctx, c.component, old, next, "updated "+old.Path+" ("+strings.Join(c.stores.Details(), "; ")+")"); err != nil {
		return err
	}
	started := c.component
	started.flags = flags
	failure := p.await(ctx, started, c.PID)
	if failure == nil || !hadStore || next == old || ctx.Err() != nil || errors.Is(failure, remote.ErrConnectionLost) {
		return failure
	}
	if err := p.putBack(ctx, c.component, next, old); err != nil {
		return engine.Local(hint.Add(fmt.Errorf("%w; its old manifest did not help: %w", failure, err), hint.Of(failure)))
	}
	return engine.Local(hint.Add(fmt.Errorf("%w; it has its old manifest again, and is ready", failure), hint.Of(failure)+"; then run the same command again"))
}

func (c component) reachesAny(ctx context.Context, urls []string) bool {
	return slices.ContainsFunc(urls, func(url string) bool {
		s := collector.Store{URL: url}
		return s.Try(ctx, c.host.Remote).Present() && !s.Misnamed(ctx, c.host.Remote)
	})
}

func (p Plane) putBack(ctx context.Context, c component, from, to collector.Manifest) error {
	machine, err := collector.ReadComponents(ctx, c.host.Remote)
	if err != nil {
		return err
	}
	failing := component{host: c.host, Component: collector.Component{Name: c.Name, Pod: true}}
	if at := slices.IndexFunc(machine.Processes, func(now collector.Component) bool {
		return now.PID != "" && now.Continues(c.Component)
	}); at >= 0 {
		failing.Component = machine.Processes[at]
	}
	if err := p.swap(ctx, failing, from, to, "restored the old "+to.Path); err != nil {
		return err
	}
	return p.await(ctx, c, failing.PID)
}

func (p Plane) swap(ctx context.Context, c component, from, to collector.Manifest, sentence string) error {
	sum := func(m collector.Manifest) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(m.Text))) }
	return c.host.ChangeByScript(ctx, sentence, remote.Command{
		Label: "replace " + to.Path, Functions: hostdata.StarterFunctions + supervisor.PodFunctions, Script: swapScript,
		Args: append([]string{to.Path, sum(from), sum(to)}, c.stopArguments()...), Stdin: strings.NewReader(to.Text),
	})
}
