package datasource

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"muster/pki"
	"muster/provision/base/scratch"
	"muster/provision/hint"
	"muster/provision/internal/engine"
	"muster/provision/remote"
	"muster/provision/snapshot"
)

// ErrUnreadable is wrapped when the data of a host cannot be made into a snapshot.
var ErrUnreadable = errors.New("the data cannot be read")

// Save saves the data of a host whose member is stopped in a directory of the
// cluster's backups on the workstation. The file is named after its checksum.
func (r *Reader) Save(ctx context.Context, s *Run, host, dir string) (string, snapshot.Contents, error) {
	h := hostNamed(s, host)
	_, saved := Temporary(h)
	if err := r.export(ctx, s, Held{h, saved}); err != nil {
		return "", snapshot.Contents{}, engine.OnHost(h.Name, err)
	}
	return FetchSnapshot(ctx, h, saved, dir)
}

// Hold is Save for a snapshot that stays on its host. A restore must follow, which tidies up there.
func (r *Reader) Hold(ctx context.Context, s *Run, host string) (Held, error) {
	file, err := workFile(ctx, hostNamed(s, host), "state.db")
	if err == nil {
		err = r.export(ctx, s, file)
	}
	return file, r.handOver(ctx, file.Host, err)
}

// handOver leaves the program to the restore that follows. After a failure it removes WorkDir instead.
func (r *Reader) handOver(ctx context.Context, h *engine.Host, failure error) error {
	if failure != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), patience)
		defer cancel()
		_ = Remove(ctx, h, WorkDir(h)) // the next restore removes it, too
		return engine.OnHost(h.Name, failure)
	}
	r.forget(h)
	return nil
}

func hostNamed(s *Run, name string) *engine.Host {
	return s.Hosts[slices.IndexFunc(s.Hosts, func(h *engine.Host) bool { return h.Name == name })]
}

func (r *Reader) export(ctx context.Context, s *Run, to Held) error {
	h := to.Host
	if _, err := r.Program(ctx, s, h); err != nil {
		return err
	}
	args := []string{h.Want.Member.DataDir, to.Path}
	if h.Facts.MemberFile == "" { // etcd has none
		etcd, err := r.etcd(ctx, s, h)
		if err != nil {
			return err
		}
		args = slices.Insert(args, 0, "--etcd", etcd)
	}
	_, err := r.salvage(ctx, h, args...)
	if err != nil && ctx.Err() == nil && !errors.Is(err, remote.ErrConnectionLost) && !errors.Is(err, ErrUnreadable) {
		return fmt.Errorf("%w: %w", ErrUnreadable, err)
	}
	return err
}

func makeBackupDir(dir string) error {
	if err := cmp.Or(os.MkdirAll(dir, 0o700), pki.KeepOutOfGit(filepath.Dir(dir))); err != nil {
		return engine.Local(err)
	}
	return nil
}

// Keep is Save for a snapshot that this run does not read. The recipient of the inventory encrypts it.
func (r *Reader) Keep(ctx context.Context, s *Run, host, dir string) (string, snapshot.Contents, error) {
	file, contents, err := r.Save(ctx, s, host, dir)
	if err == nil {
		file, err = snapshot.Encrypt(ctx, file, s.Cluster.Backup.EncryptTo())
	}
	return file, contents, err
}

// FetchSnapshot copies a snapshot from a host to a directory of the cluster's backups on the
// workstation, and checks it. The file is named after its checksum.
func FetchSnapshot(ctx context.Context, h *engine.Host, from, dir string) (file string, contents snapshot.Contents, err error) {
	if err := makeBackupDir(dir); err != nil {
		return "", contents, err
	}
	incoming := filepath.Join(dir, "incoming.db")
	if contents, err = (Held{h, from}).Fetch(ctx, incoming); err != nil {
		_ = os.Remove(incoming) // the next run overwrites it
		return "", contents, engine.OnHost(h.Name, err)
	}
	file = filepath.Join(dir, contents.SHA256+".db")
	if err := os.Rename(incoming, file); err != nil {
		return "", contents, engine.Local(err)
	}
	return file, contents, nil
}

// FetchScheduled is FetchSnapshot for a file that keeps its name and its manifest, and may be encrypted.
func FetchScheduled(ctx context.Context, h *engine.Host, from, dir string) (string, error) {
	existing, err := h.Remote.Run(ctx, remote.Command{
		Label: "look for the snapshot", Script: `[ -f "$1" ] || exit 0; echo "$1"; [ ! -f "$1.json" ] || echo "$1.json"`, Args: []string{from},
	})
	if err != nil {
		return "", err
	}
	if existing.Stdout == "" {
		return "", hint.Add(fmt.Errorf("%s has no file %s", h.Name, from), "pass a snapshot that muster backup list shows")
	}
	own := filepath.Join(dir, h.Name)
	if err := errors.Join(os.MkdirAll(own, 0o700), pki.KeepOutOfGit(filepath.Dir(dir))); err != nil {
		return "", err
	}
	work, remove, err := scratch.Dir(own, ".incoming-")
	if err != nil {
		return "", err
	}
	defer remove()
	for file := range strings.SplitSeq(strings.TrimSuffix(existing.Stdout, "\n"), "\n") {
		name := path.Base(file)
		if err := Fetch(ctx, h, file, filepath.Join(work, name)); err != nil {
			return "", err
		}
		if err := os.Rename(filepath.Join(work, name), filepath.Join(own, name)); err != nil {
			return "", err
		}
	}
	return filepath.Join(own, path.Base(from)), nil
}

// Fetch copies a file from the host to the workstation, and compares the checksums.
func Fetch(ctx context.Context, h *engine.Host, from, to string) (err error) {
	result, err := h.Remote.Run(ctx, remote.Command{Label: "read the checksum of the snapshot", Script: `sha256sum <"$1"`, Args: []string{from}})
	if err != nil {
		return err
	}
	file, err := os.OpenFile(to, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return engine.Local(err)
	}
	sum := sha256.New()
	err = Held{h, from}.download(ctx, to, io.MultiWriter(file, sum))
	if err = errors.Join(err, file.Sync(), file.Close()); err != nil {
		return fmt.Errorf("copy the snapshot to the workstation: %w", err)
	}
	if !strings.HasPrefix(result.Stdout, hex.EncodeToString(sum.Sum(nil))) {
		return errors.New("copy the snapshot to the workstation: the checksum does not match")
	}
	return nil
}
