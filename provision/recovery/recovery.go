// Package recovery finds the most complete copy of the data of a cluster that has lost its
// quorum for good, and saves it as a snapshot on the workstation.
package recovery

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"muster/provision/converge"
	"muster/provision/engine"
	"muster/provision/hint"
	"muster/provision/internal/datadir"
	"muster/provision/observed"
	"muster/provision/remote"
	"muster/provision/service"
)

// Copy is the data that a host has. Of two copies, the one with the higher term has every
// acknowledged write of the other; with equal terms it is the one with the higher index.
type Copy struct {
	Host    string     `json:"host"`
	Server  string     `json:"server"`
	Cluster string     `json:"cluster"` // ID, hexadecimal
	Member  string     `json:"member"`  // ID, hexadecimal
	Term    uint64     `json:"term"`
	Index   uint64     `json:"index"`
	Time    *time.Time `json:"time,omitempty"` // of the newest entry
	Voters  int        `json:"voters,omitempty"`
	Votes   bool       `json:"votes,omitempty"`
}

// Find is what is there to rebuild a cluster from.
type Find struct {
	Cluster string `json:"cluster"`
	// Copies are in the order of their completeness. The first one is used.
	Copies []Copy `json:"copies"`
	// Without are the hosts that have no data, or none that can be read.
	Without []string `json:"without"`
	// Complete reports whether the copy certainly has every acknowledged write.
	Complete bool `json:"complete"`
}

// Recovery holds the steps that save the most complete copy.
type Recovery struct {
	*converge.State
	// From is the host whose copy is used; empty for the most complete one.
	From string
	// File is the snapshot on the workstation, Bump by how much a run that was interrupted has
	// raised its revision. Resumed reports that there was such a run.
	File    string
	Bump    int64
	Resumed bool

	mu     sync.Mutex
	copies []Copy
}

// RefuseQuorum refuses a cluster that still serves requests.
func (r *Recovery) RefuseQuorum(ctx context.Context) error {
	const patience = 3 * time.Second
	return r.On(r.Hosts, func(h *engine.Host) error {
		ctx, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		if !h.Facts.Unit.Running() || !(service.Readiness{}).Within(ctx, h) {
			return nil
		}
		return hint.Add(fmt.Errorf("%s serves requests, so the cluster has a quorum", h.Name),
			"run muster replace HOST for a lost member, or muster restore FILE to return to a backup")
	})
}

// programPath returns where the program that reads the data is on the host while it is needed: in a
// directory from which programs can run.
func programPath(h *engine.Host) string {
	return path.Join(path.Dir(converge.ProgramPath(h, converge.ClientProgram)), ".muster-salvage")
}

func snapshotPath(h *engine.Host) string { return h.DataDir().Sibling(datadir.SalvagedSuffix) }

// Inspect determines how complete the data of a host is.
func (r *Recovery) Inspect(ctx context.Context, h *engine.Host) error {
	if h.Facts.Data != observed.DataFilled {
		return nil
	}
	program, err := r.Programs.Find(ctx, converge.ServerProgram, "", h.Facts.Architecture())
	if err != nil {
		return engine.Local(err)
	}
	file := remote.File{Path: programPath(h), Mode: 0o700, Owner: "root", Group: "root"}
	if err := h.Remote.Upload(ctx, file, program, h.Progress("program")); err != nil {
		return err
	}
	found, err := salvage(ctx, h, h.Want.Member.DataDir)
	if err != nil {
		h.Warn("the data cannot be used: " + err.Error())
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.copies = append(r.copies, *found)
	return nil
}

// salvage runs musterd's command of this name on the host.
func salvage(ctx context.Context, h *engine.Host, args ...string) (*Copy, error) {
	result, err := h.Remote.Run(ctx, remote.Command{
		Label: "read the data of the member", Script: `program=$1; shift; exec "$program" salvage "$@"`,
		Args: append([]string{programPath(h)}, args...),
	})
	var failed *remote.CommandError
	if errors.As(err, &failed) {
		if _, text, found := strings.Cut(failed.Stderr, "error: "); found {
			cause, _, _ := strings.Cut(text, "\n")
			return nil, fmt.Errorf("%s: %s", h.Name, cause)
		}
	}
	if err != nil {
		return nil, err
	}
	found := &Copy{Host: h.Name}
	if err := json.Unmarshal([]byte(result.Stdout), found); err != nil {
		return nil, fmt.Errorf("%s: read the state of the data: %w", h.Name, err)
	}
	return found, nil
}

// Choose puts the copies in order and asks whether to use the first one.
func (r *Recovery) Choose(ask func(Find) (bool, error)) func(context.Context) error {
	return func(context.Context) error {
		find, err := choose(r.Cluster.Name, r.copies, r.From)
		if err != nil {
			return err
		}
		for _, h := range r.Hosts {
			if !slices.ContainsFunc(find.Copies, func(c Copy) bool { return c.Host == h.Name }) {
				find.Without = append(find.Without, h.Name)
			}
		}
		r.copies = find.Copies
		ok, err := ask(*find)
		if err != nil {
			return engine.Local(err)
		}
		if !ok {
			return engine.ErrDeclined
		}
		return nil
	}
}

func choose(cluster string, copies []Copy, from string) (*Find, error) {
	if len(copies) == 0 {
		return nil, hint.Add(errors.New("no host has data that can be used"), "restore the last backup: muster restore FILE")
	}
	find := &Find{Cluster: cluster, Copies: slices.Clone(copies), Without: []string{}}
	slices.SortStableFunc(find.Copies, func(a, b Copy) int {
		return cmp.Or(cmp.Compare(b.Term, a.Term), cmp.Compare(b.Index, a.Index), cmp.Compare(a.Host, b.Host))
	})
	if from != "" {
		at := slices.IndexFunc(find.Copies, func(c Copy) bool { return c.Host == from })
		if at < 0 {
			return nil, hint.Add(fmt.Errorf("%s has no data that can be used", from), "choose one of the others, or omit --from")
		}
		wanted := find.Copies[at]
		find.Copies = slices.Insert(slices.Delete(find.Copies, at, at+1), 0, wanted)
		return find, nil
	}
	best, votes := find.Copies[0], 0
	for _, c := range find.Copies {
		if c.Cluster != best.Cluster {
			return nil, hint.Add(fmt.Errorf("%s has data of cluster %s, and %s has data of cluster %s", best.Host, best.Cluster, c.Host, c.Cluster), "choose one with --from HOST")
		}
		if c.Votes {
			votes++
		}
	}
	// Every acknowledged write is on a quorum: one of the members that are left has it, if
	// those that are lost are none.
	find.Complete = best.Voters > 0 && best.Voters-votes < best.Voters/2+1
	return find, nil
}
