package converge

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/baseline"
	"muster/provision/internal/step/kube"
	"muster/provision/internal/workstation"
)

// Baselines records the machines while they work, so that status can show what has changed on them.
type Baselines struct {
	*engine.Run
	copy       *Copy
	kubernetes *Kubernetes
}

// Pictures are the machines of a run as they are now, and as they were when they last worked.
type Pictures struct {
	s        *Baselines
	saved    map[string]baseline.Picture
	taking   sync.WaitGroup
	machines []*machinePictures
}

type machinePictures struct {
	name, key   string
	now, worked baseline.Picture
}

// Start begins to take the pictures of the connected machines, beside other readings.
func (s *Baselines) Start(ctx context.Context) *Pictures {
	p := &Pictures{s: s, saved: workstation.ReadPictures(s.Cluster)}
	p.take(ctx, s.Hosts, baseline.Read)
	return p
}

func (p *Pictures) take(ctx context.Context, hosts []*engine.Host, mode baseline.Mode) {
	for _, h := range hosts {
		begun := slices.ContainsFunc(p.machines, func(m *machinePictures) bool { return m.name == h.Name })
		if begun || h.Remote == nil || h.Remote.Privilege().Problem != "" {
			continue
		}
		var owners []string
		if slices.Contains(p.s.Hosts, h) {
			owners = []string{cmp.Or(h.Unit().Manifest, h.Unit().Name)}
		}
		m, host := &machinePictures{name: h.Name, key: h.Name + " " + h.Address}, h.Remote
		p.machines = append(p.machines, m)
		p.taking.Go(func() {
			var err error
			if m.now, m.worked, err = baseline.Take(ctx, host, p.s.Cluster.Name, owners, mode); err != nil {
				p.s.Log.Debug("record a baseline", "host", m.name, "error", err)
			}
			switch saved := p.saved[m.key]; {
			case mode == baseline.Read && saved.Taken.After(m.worked.Taken):
				m.worked = saved
			case mode == baseline.KeepOwn && err == nil:
				m.now = saved.WithOwn(m.now, owners)
			}
		})
	}
}

func (p *Pictures) save(machines []*machinePictures) {
	changed := false
	for _, m := range machines {
		if !m.now.Taken.IsZero() {
			p.saved[m.key], changed = m.now.Following(m.worked).Dated(p.saved[m.key]), true
		}
	}
	if !changed {
		return
	}
	if err := workstation.WritePictures(p.s.Cluster, p.saved); err != nil {
		p.s.Log.Debug("save the state of the machines", "error", err)
	}
}

// Keep follows an operation that has verified the cluster. A machine whose kube-apiserver does not work
// keeps its earlier picture, apart from what muster installs.
func (s *Baselines) Keep(ctx context.Context) {
	p := &Pictures{s: s, saved: workstation.ReadPictures(s.Cluster)}
	callers := kube.Machines(s.Run)
	if s.copy.Is { // they are those of the original
		callers = nil
	}
	p.take(ctx, s.Only(func(h *engine.Host) bool { return !slices.Contains(callers, h) }), baseline.Keep)
	works := make([]bool, len(callers))
	var asking sync.WaitGroup
	for i, h := range callers {
		asking.Go(func() {
			works[i] = h.Remote != nil && !kube.APIServerHost(s.Run, h).Fails(ctx, s.kubernetes.ControlPlane().Owner)
		})
	}
	asking.Wait()
	for i := range callers {
		if works[i] {
			p.take(ctx, callers[i:i+1], baseline.Keep)
		} else {
			p.take(ctx, callers[i:i+1], baseline.KeepOwn)
		}
	}
	p.taking.Wait()
	p.save(p.machines)
}

// MachineChange is a difference on a machine since the time at which it last worked.
type MachineChange struct {
	baseline.Change
	Machine string
	Since   time.Time
}

// Explain returns the changes on the machines that the findings concern, the most likely cause first. Without
// a problem, it remembers the other machines as they are.
func (p *Pictures) Explain(ctx context.Context, found diagnosis.Findings) (all []MachineChange) {
	p.take(ctx, kube.Machines(p.s.Run), baseline.Read)
	p.taking.Wait()
	_, unhealthy := found.First()
	var sound []*machinePictures
	for _, m := range p.machines {
		symptoms, concerned := symptomsOf(m.name, found)
		if _, unread := found.With(diagnosis.NotRead).About(m.name); !concerned && !unhealthy && !unread {
			sound = append(sound, m)
		}
		if !concerned || m.now.Taken.IsZero() || m.worked.Taken.IsZero() {
			continue
		}
		for _, c := range m.now.Since(m.worked, symptoms) {
			all = append(all, MachineChange{c, m.name, m.worked.Taken})
		}
	}
	p.save(sound)
	slices.SortStableFunc(all, func(a, b MachineChange) int { return cmp.Or(b.Weight-a.Weight, b.Time.Compare(a.Time)) })
	return all
}

// symptomsOf returns the texts of the findings whose cause may be on a machine. That of a failed connection may be on any.
func symptomsOf(machine string, found diagnosis.Findings) (symptoms string, concerned bool) {
	for _, f := range found {
		here := f.Where == machine || f.Where == diagnosis.Cluster || f.Needs == diagnosis.Network || f.Code.Has(diagnosis.Unexplained)
		if here && (!f.Warning || f.Code.Has(diagnosis.ShowsChanges)) {
			symptoms += f.What + "\n"
		}
	}
	return symptoms, symptoms != ""
}
