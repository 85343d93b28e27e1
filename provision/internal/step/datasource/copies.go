// Package datasource reads what a cluster can be rebuilt from: the data directories of members, without
// a quorum and without certificates, and the continuous backup. musterd does the work on each host,
// or on the workstation unless the backup is a directory that only the hosts have mounted.
package datasource

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"strings"
	"sync"
	"time"

	"muster/kvserver/report"
	"muster/provision/hint"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/hostdata"
	"muster/provision/internal/step/install"
	"muster/provision/internal/step/switchover"
	"muster/provision/remote"
)

// Reader runs musterd on hosts whose facts are known. Call Tidy for each host afterwards.
type Reader struct {
	// Unlocked is set by an operation that does not lock the hosts. It leaves the files of a
	// recovery alone, which may run at the same time.
	Unlocked bool

	mu       sync.Mutex
	programs map[string]string // path, by host
}

// Temporary returns the files that a Reader creates on a host. The program is in a directory from
// which programs can run.
func Temporary(h *engine.Host) (program, snapshot string) {
	dir := cmp.Or(h.Facts.Restrictions.ToolDir, path.Dir(install.ProgramPath(h, install.ClientProgram)))
	return path.Join(dir, ".muster-salvage"), h.DataDir().Sibling(hostdata.SalvagedSuffix)
}

// Program returns the path of this release's musterd on a host, and uploads it if necessary.
func (r *Reader) Program(ctx context.Context, s *Run, h *engine.Host) (string, error) {
	if known := r.program(h); known != "" {
		return known, nil
	}
	program, err := s.Programs.Find(ctx, install.ServerProgram, "", h.Facts.Architecture())
	if err != nil {
		return "", engine.Local(err)
	}
	name, err := findProgram(ctx, h, program.SHA256(), install.ProgramPath(h, install.ServerProgram), h.Want.Paths.Sender, r.temporary(h)[0])
	if err != nil {
		return "", err
	}
	if name == "" {
		name = r.temporary(h)[0]
		if err := uploadTool(ctx, h, name, program); err != nil {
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

// uploadTool places a temporary program.
func uploadTool(ctx context.Context, h *engine.Host, name string, program *remote.Payload) error {
	if err := switchover.CheckToolDir(h); err != nil {
		return hint.Add(fmt.Errorf("%s: %w", h.Name, err), hint.Of(err))
	}
	create := remote.Command{Label: "create " + path.Dir(name), Script: `umask 022; mkdir -p "$1"`, Args: []string{path.Dir(name)}}
	if _, err := h.Remote.Run(ctx, create); err != nil {
		return err
	}
	return h.Remote.Upload(ctx, remote.File{Path: name, Mode: 0o700, Owner: "root", Group: "root"}, program, h.Progress("program"))
}

// findProgram returns the first path that has a program; "" for none.
func findProgram(ctx context.Context, h *engine.Host, sum string, paths ...string) (string, error) {
	result, err := h.Remote.Run(ctx, remote.Command{
		Label: "look at " + paths[0], Functions: remote.ChecksumFunction, Args: append([]string{sum}, paths...),
		Script: `sum=$1; shift
for file in "$@"; do
	[ -x "$file" ] || continue
	case $(checksum "$file") in "$sum"*) printf %s "$file"; break ;; esac
done`,
	})
	return result.Stdout, err
}

func (r *Reader) program(h *engine.Host) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.programs[h.Name]
}

// ProgramsReplaced tells the reader that the installed musterd of a host may be another program now.
func (r *Reader) ProgramsReplaced(h *engine.Host) {
	if r.program(h) != r.temporary(h)[0] {
		r.forget(h)
	}
}

func (r *Reader) forget(h *engine.Host) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.programs, h.Name)
}

// Inspect returns how complete the data of a host is; nil if it has none.
func (r *Reader) Inspect(ctx context.Context, s *Run, h *engine.Host) (*report.Data, error) {
	if h.Facts.Data != actual.DataFilled {
		return nil, nil
	}
	if _, err := r.Program(ctx, s, h); err != nil {
		return nil, err
	}
	return r.salvage(ctx, h, h.Want.Member.DataDir)
}

// salvage runs musterd's command of this name on the host.
func (r *Reader) salvage(ctx context.Context, h *engine.Host, args ...string) (*report.Data, error) {
	result, err := runMetered(ctx, h, remote.Command{
		Label: "read the data of the member", Script: `program=$1; shift; exec "$program" salvage "$@"`,
		Args: append([]string{r.program(h)}, args...),
	})
	if failed, ok := errors.AsType[*remote.CommandError](err); ok {
		if _, text, found := strings.Cut(failed.Stderr, "error: "); found {
			cause, _, _ := strings.Cut(text, "\n")
			return nil, fmt.Errorf("%w: %s: %s", ErrUnreadable, h.Name, cause)
		}
	}
	if err != nil {
		return nil, err
	}
	found := &report.Data{}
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
	_, err := h.Remote.Run(ctx, remote.Command{Label: "remove the temporary files", Script: `rm -f -- "$@"`, Args: r.temporary(h)})
	return err
}

// temporary returns the files of this reader on a host, the program first.
func (r *Reader) temporary(h *engine.Host) []string {
	program, snapshot := Temporary(h)
	if r.Unlocked {
		return []string{program + "-look"}
	}
	return []string{program, snapshot, etcdCopy(h)}
}

// TidyAll is Tidy for all hosts, also when the operator has declined or interrupted.
func (r *Reader) TidyAll(ctx context.Context, run *engine.Run) {
	const patience = 5 * time.Second
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), patience)
	defer cancel()
	if err := run.On(run.Hosts, func(h *engine.Host) error { return r.Tidy(ctx, h) }); err != nil {
		run.Log.Info("cannot remove temporary files", "error", err)
	}
}
