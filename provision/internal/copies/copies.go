// Package copies reads the data directories of members, without a quorum and without
// certificates. The program musterd does the work on each host.
package copies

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
	"muster/provision/internal/datadir"
	"muster/provision/observed"
	"muster/provision/remote"
)

// Copy is the data that a host has. Of two copies of one history, the one with the higher term
// has every acknowledged write of the other; with equal terms it is the one with the higher index.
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
	// History and Lineage identify the data, and Revision is one that it has at least. They are
	// empty for the data of etcd and of earlier releases.
	History  string `json:"history,omitempty"`
	Lineage  string `json:"lineage,omitempty"`
	Revision int64  `json:"revision,omitempty"`
	// LogLost reports that the raft log lacks entries that the member had. Revision is 0 then, and
	// Reached is the one that the member had.
	LogLost bool  `json:"logLost,omitempty"`
	Reached int64 `json:"reached,omitempty"`
	// Differs reports that the copy belongs to another history than the one it was compared with.
	Differs bool `json:"differs,omitempty"`
}

// ByCompleteness orders copies of one history, the most complete one first.
func ByCompleteness(a, b Copy) int {
	return cmp.Or(cmp.Compare(b.Term, a.Term), cmp.Compare(b.Index, a.Index), cmp.Compare(a.Host, b.Host))
}

// Reader runs musterd on hosts whose facts are known. Call Tidy for each host afterwards.
type Reader struct {
	mu       sync.Mutex
	programs map[string]string // path, by host
}

// Temporary returns the files that a Reader creates on a host. The program is in a directory from
// which programs can run.
func Temporary(h *engine.Host) (program, snapshot string) {
	return path.Join(path.Dir(converge.ProgramPath(h, converge.ClientProgram)), ".muster-salvage"), h.DataDir().Sibling(datadir.SalvagedSuffix)
}

// Program returns the path of this release's musterd on a host, and uploads it if necessary.
func (r *Reader) Program(ctx context.Context, s *converge.State, h *engine.Host) (string, error) {
	if known := r.program(h); known != "" {
		return known, nil
	}
	program, err := s.Programs.Find(ctx, converge.ServerProgram, "", h.Facts.Architecture())
	if err != nil {
		return "", engine.Local(err)
	}
	name := converge.ProgramPath(h, converge.ServerProgram)
	if have := h.Facts.Files[name]; have.SHA256 != program.SHA256() || have.Mode&0o100 == 0 {
		name, _ = Temporary(h)
		if _, err := h.Remote.Run(ctx, remote.Command{Label: "create " + path.Dir(name), Script: `umask 022; mkdir -p "$1"`, Args: []string{path.Dir(name)}}); err != nil {
			return "", err
		}
		if err := h.Remote.Upload(ctx, remote.File{Path: name, Mode: 0o700, Owner: "root", Group: "root"}, program, h.Progress("program")); err != nil {
			return "", err
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.programs == nil {
		r.programs = map[string]string{}
	}
	r.programs[h.Name] = name
	return name, nil
}

func (r *Reader) program(h *engine.Host) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.programs[h.Name]
}

// Inspect returns the copy of a host; nil if it has none that can be read.
func (r *Reader) Inspect(ctx context.Context, s *converge.State, h *engine.Host) (*Copy, error) {
	if h.Facts.Data != observed.DataFilled {
		return nil, nil
	}
	if _, err := r.Program(ctx, s, h); err != nil {
		return nil, err
	}
	found, err := r.salvage(ctx, h, h.Want.Member.DataDir)
	if ctx.Err() != nil || errors.Is(err, remote.ErrConnectionLost) {
		return nil, errors.Join(err, ctx.Err())
	}
	if err != nil {
		h.Warn("the data cannot be used: " + err.Error())
	}
	return found, nil
}

// Differs reports whether a copy that was inspected cannot belong to the history of a lineage.
func (r *Reader) Differs(ctx context.Context, s *converge.State, c Copy, lineage string) (bool, error) {
	if c.Lineage == "" || lineage == "" || c.Lineage == lineage {
		return false, nil
	}
	h := hostOf(s, c)
	found, err := r.salvage(ctx, h, "--compare="+lineage, h.Want.Member.DataDir)
	if err != nil {
		return false, engine.OnHost(h.Name, err)
	}
	return found.Differs, nil
}

func hostOf(s *converge.State, c Copy) *engine.Host {
	return s.Hosts[slices.IndexFunc(s.Hosts, func(h *engine.Host) bool { return h.Name == c.Host })]
}

// salvage runs musterd's command of this name on the host.
func (r *Reader) salvage(ctx context.Context, h *engine.Host, args ...string) (*Copy, error) {
	result, err := h.Remote.Run(ctx, remote.Command{
		Label: "read the data of the member", Script: `program=$1; shift; exec "$program" salvage "$@"`,
		Args: append([]string{r.program(h)}, args...),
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

// Tidy removes from the host what was needed to read the data.
func (r *Reader) Tidy(ctx context.Context, h *engine.Host) error {
	if r.program(h) == "" {
		return nil
	}
	program, snapshot := Temporary(h)
	_, err := h.Remote.Run(ctx, remote.Command{Label: "remove the temporary files", Script: `rm -f -- "$@"`, Args: []string{program, snapshot}})
	return err
}
