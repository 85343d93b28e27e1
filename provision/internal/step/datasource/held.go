package datasource

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"strconv"
	"strings"
	"time"

	"muster/kvserver/report"
	"muster/provision/base/meter"
	"muster/provision/base/scratch"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/hostdata"
	"muster/provision/remote"
	"muster/provision/snapshot"
)

// Held is a file on a host.
type Held struct {
	Host *engine.Host
	Path string
}

// String has the form HOST:PATH.
func (f Held) String() string { return f.Host.Name + ":" + f.Path }

// ParseHeld understands HOST:PATH, where HOST is one of the run.
func ParseHeld(s *Run, name string) Held {
	host, file, _ := strings.Cut(name, ":")
	return Held{hostNamed(s, host), file}
}

// WorkDir is the directory in which a host makes a snapshot for a restore. It needs the lock of the host.
func WorkDir(h *engine.Host) string { return h.DataDir().Sibling(hostdata.SourceSuffix) }

// IsTemporary reports whether the file was made for this restore.
func (f Held) IsTemporary() bool { return path.Dir(f.Path) == WorkDir(f.Host) }

// workFile creates WorkDir, and returns a file in it.
func workFile(ctx context.Context, h *engine.Host, name string) (Held, error) {
	_, err := h.Remote.Run(ctx, remote.Command{Label: "create " + WorkDir(h), Script: `umask 022; mkdir -p -m 0700 "$1"`, Args: []string{WorkDir(h)}})
	return Held{h, path.Join(WorkDir(h), name)}, err
}

// Remove deletes working files.
func Remove(ctx context.Context, h *engine.Host, paths ...string) error {
	_, err := h.Remote.Run(ctx, remote.Command{Label: "remove the temporary files", Script: `rm -rf -- "$@"`, Args: paths})
	return err
}

// EndsWith returns a shell command that tests whether the file $new ends with the checksum of a
// snapshot. musterd compares that with the content while it builds the store.
func EndsWith(sum string) string {
	raw, _ := hex.DecodeString(sum) // no file ends with a wrong one
	return fmt.Sprintf(`case $(tail -c %d "$new" | sha256sum) in %x*) ;; *) echo "$new is incomplete" >&2; false ;; esac`, sha256.Size, sha256.Sum256(raw))
}

// Is reports whether the file is the snapshot with a checksum. It reads all of the content.
func (f Held) Is(ctx context.Context, sum string) (bool, error) {
	result, err := f.Host.Remote.Run(ctx, remote.Command{
		Label: "verify the snapshot", Functions: remote.ChecksumFunction, Args: []string{f.Path, strconv.Itoa(sha256.Size)},
		Script: `new=$1; if ` + EndsWith(sum) + `; then size=$(stat -c %s "$(readlink -f "$1")") && head -c $((size - $2)) "$1" | checksum; fi`,
	})
	return sum != "" && strings.HasPrefix(result.Stdout, sum), err
}

// Manifest returns what is recorded beside the snapshot; nil if that cannot be read.
func (f Held) Manifest(ctx context.Context) (m *snapshot.Manifest) {
	result, err := f.Host.Remote.Run(ctx, remote.Command{Label: "read the manifest of the snapshot", Script: `cat "$1.json"`, Args: []string{f.Path}})
	if err != nil || json.Unmarshal([]byte(result.Stdout), &m) != nil {
		return nil
	}
	return m
}

func (f Held) size(ctx context.Context) (int64, error) {
	result, err := f.Host.Remote.Run(ctx, remote.Command{Label: "read the size of " + f.Path, Script: `stat -c %s "$(readlink -f "$1")"`, Args: []string{f.Path}})
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(strings.TrimSpace(result.Stdout), 10, 64)
}

// ShowGrowth reports the progress of a file that another command writes.
func (f Held) ShowGrowth(ctx context.Context, total int64) (stop func()) {
	ctx, stop = context.WithCancel(ctx)
	tell := f.Host.Progress("snapshot")
	tell(0, total)
	go func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(3 * time.Second):
			}
			if done, err := f.size(ctx); err == nil {
				tell(done, total)
			}
		}
	}()
	return stop
}

// download copies the file to a writer, which writes into a directory.
func (f Held) download(ctx context.Context, dir string, to io.Writer) error {
	size, err := f.size(ctx)
	if err != nil {
		return err
	}
	if err := scratch.CheckSpace(dir, size); err != nil {
		return engine.Local(err)
	}
	return f.Host.Remote.Download(ctx, f.Path, io.MultiWriter(to, &meter.Counter{Total: size, Tell: f.Host.Progress("snapshot")}))
}

// Fetch copies a snapshot to a file on the workstation, and checks it.
func (f Held) Fetch(ctx context.Context, to string) (snapshot.Contents, error) {
	file, err := os.OpenFile(to, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return snapshot.Contents{}, engine.Local(err)
	}
	defer file.Close() //nolint:errcheck // Fill has flushed it
	return snapshot.Fill(ctx, file, func(w io.Writer) error { return f.download(ctx, to, w) })
}

// Describe returns what a snapshot holds. It fetches an excerpt with the users, and with values that Kubernetes has encrypted.
func (r *Reader) Describe(ctx context.Context, s *Run, f Held, excerpt string) (snapshot.Contents, error) {
	var found report.Snapshot
	text, err := r.derive(ctx, s, f, "--excerpt", excerpt)
	if err == nil {
		err = json.Unmarshal([]byte(text), &found)
	}
	return snapshot.Contents(found), err
}

// FetchSequel fetches a snapshot without its changes up to a revision.
func (r *Reader) FetchSequel(ctx context.Context, s *Run, f Held, after int64, to string) error {
	_, err := r.derive(ctx, s, f, fmt.Sprint("--sequel-after=", after), to)
	return err
}

func (r *Reader) derive(ctx context.Context, s *Run, f Held, flag, to string) (output string, err error) {
	program, err := r.Program(ctx, s, f.Host)
	if err != nil {
		return "", err
	}
	_, excerpt := Temporary(f.Host)
	result, err := runMetered(ctx, f.Host, remote.Command{Label: "read the snapshot", Script: `exec "$@"`, Args: []string{program, "prepare", flag, f.Path, excerpt}})
	if err == nil {
		_, err = Held{f.Host, excerpt}.Fetch(ctx, to)
	}
	return result.Stdout, err
}

// runMetered runs a script that calls musterd, and shows its progress.
func runMetered(ctx context.Context, h *engine.Host, c remote.Command) (remote.Result, error) {
	c.Functions += "export " + report.ProgressVariable + "=1\n"
	c.Stderr = &meter.Log{Begin: h.Progress}
	result, err := h.Remote.Run(ctx, c)
	if failed, ok := errors.AsType[*remote.CommandError](err); ok {
		failed.Stderr = meter.Without(failed.Stderr)
	}
	return result, err
}
