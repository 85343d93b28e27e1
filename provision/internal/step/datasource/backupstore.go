package datasource

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"muster/provision/archive"
	"muster/provision/base/scratch"
	"muster/provision/hint"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/hostdata"
	"muster/provision/internal/step/install"
	"muster/provision/inventory"
	"muster/provision/remote"
)

// BackupPlace returns where the leader writes the continuous backup of a cluster. The URL is empty if
// there is none.
func BackupPlace(cluster *inventory.Cluster) archive.Place {
	b := cluster.Backup
	if b == nil {
		return archive.Place{}
	}
	return archive.Place{URL: b.To, Endpoint: b.Endpoint, Credentials: b.Credentials, CA: b.CA, Region: b.Region, Addressing: b.Addressing}
}

// OnHosts reports whether the place is the directory of the inventory, and the workstation has
// nothing in it.
func OnHosts(cluster *inventory.Cluster, place archive.Place) bool {
	if place.URL != BackupPlace(cluster).URL || !path.IsAbs(place.URL) {
		return false
	}
	entries, _ := os.ReadDir(place.URL) // the hosts may be able to read it
	return len(entries) == 0
}

// Here calls do with a reader that runs on the workstation. In place of the files that the backup
// of an inventory names, it gets the same keys and certificates as the hosts. backup may be nil.
func Here(ctx context.Context, programs install.Source, backup *inventory.Backup, place archive.Place, do func(archive.Reader) error) error {
	if missing := backup.MissingKeys(); missing != nil && place.Credentials == backup.Credentials && !path.IsAbs(place.URL) {
		return hint.Add(fmt.Errorf("reading %s needs the S3 credentials: %s", place.URL, missing.Text),
			"get the keys that backup.credentials names")
	}
	dir, remove, err := scratch.Dir("", "muster-archive-")
	if err != nil {
		return err
	}
	defer remove()
	program, err := LocalServer(ctx, programs, dir)
	if err != nil {
		return err
	}
	substitute := func(file *string, named, name string, content []byte) error {
		if *file != named || len(content) == 0 {
			return nil
		}
		*file = filepath.Join(dir, name)
		return os.WriteFile(*file, content, 0o600)
	}
	if backup != nil {
		if err := errors.Join(substitute(&place.Credentials, backup.Credentials, "keys", backup.Keys()), substitute(&place.CA, backup.CA, "ca.pem", backup.Roots())); err != nil {
			return err
		}
	}
	return do(archive.Reader{Program: program, Place: place})
}

// LocalServer puts a musterd for the workstation into a directory, and returns its path.
func LocalServer(ctx context.Context, programs install.Source, dir string) (string, error) {
	platform, err := platformOf(runtime.GOOS, runtime.GOARCH)
	if err != nil {
		return "", err
	}
	musterd, err := programs.Find(ctx, install.ServerProgram, "", platform)
	if err != nil {
		return "", err
	}
	program := filepath.Join(dir, "musterd")
	return program, writeProgram(program, musterd.Content())
}

// writeProgram writes a file that can be run at once. A process that is started during the write
// would inherit the open file for a moment, and running it would fail with "text file busy".
func writeProgram(path string, content []byte) error {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	return os.WriteFile(path, content, 0o700)
}

// platformOf returns the platform of a workstation as install.Source takes it.
func platformOf(goos, goarch string) (string, error) {
	switch goos {
	case "linux":
		return goarch, nil
	case "darwin":
		return goos + "/" + goarch, nil
	}
	return "", archive.ErrPlatform
}

// ErrEmpty is returned when no host has a backup in the directory.
var ErrEmpty = hint.Add(errors.New("there is no backup"),
	"check the backup location, that the hosts have mounted it, and that the cluster has written its first backup")

// WithBackup calls do with a reader of the place. It uses the hosts that are connected; their facts
// must be known. The caller tidies up after the tools.
func WithBackup(ctx context.Context, s *Run, tools *Reader, place archive.Place, do func(archive.Reader) error) error {
	if !OnHosts(s.Cluster, place) {
		err := Here(ctx, s.Programs.Source, s.Cluster.Backup, place, do)
		if HostsMayRead(s.Cluster, place, err) && ctx.Err() == nil {
			return ThroughHost(ctx, s, tools, err, do)
		}
		return err
	}
	h, err := Newest(ctx, s.Run, place.URL)
	if err != nil {
		return err
	}
	if place.Identity != "" {
		return hint.Add(fmt.Errorf("%s is only on the hosts, and muster does not copy an age identity there", place.URL), "copy the directory to this workstation, and pass its path")
	}
	program, err := tools.Program(ctx, s, h)
	if err != nil {
		return err
	}
	return do(archive.Reader{Program: program, Place: place, Host: host{Host: h}})
}

// newestScript prints the last log and the last snapshot of each series in the directory $1, and "head" if it has one.
const newestScript = `for series in "$1"/*; do
	for kind in snapshot log; do
		last=
		for object in "$series/$kind"-*.zst "$series/$kind"-*.zst.age "$series/$kind"-*B.db "$series/$kind"-*B.db.age; do
			if [ -f "$object" ]; then last=$object; fi
		done
		printf '%s\n' "${last##*/}"
	done
	if [ -f "$series/head.json.zst" ] || [ -f "$series/history.json.zst" ]; then echo head; fi
done`

// objectTime finds the nanoseconds in a name of the continuous backup, or the time in that of a scheduled snapshot.
var objectTime = regexp.MustCompile(`(?m)-(?:(\d+)(?:\.db)?\.zst|(\w+)-r\d+-\d+B\.db)(?:\.age)?$`)

// Newest returns the connected host that has the newest object in a directory. It changes nothing on a host.
// The error can be ErrEmpty.
func Newest(ctx context.Context, r *engine.Run, dir string) (best *engine.Host, err error) {
	var newest time.Time
	var withHead *engine.Host
	for _, h := range r.Only(func(h *engine.Host) bool { return h.Remote != nil }) {
		result, failed := h.Remote.Run(ctx, remote.Command{Label: "look for the continuous backup", Script: newestScript, Args: []string{dir}})
		err = cmp.Or(err, failed)
		if slices.Contains(strings.Fields(result.Stdout), "head") {
			withHead = h
		}
		for _, m := range objectTime.FindAllStringSubmatch(result.Stdout, -1) {
			at, _ := time.Parse("20060102T150405Z", m[2]) // it is zero for the other kind
			if n, err := strconv.ParseInt(m[1], 10, 64); err == nil {
				at = time.Unix(0, n)
			}
			if at.After(newest) {
				best, newest = h, at
			}
		}
	}
	// A lone head still shows that the cluster has existed. It must not hide a failed read of the host that has the objects.
	if best == nil && err == nil {
		best = withHead
	}
	if best == nil {
		return nil, cmp.Or(err, ErrEmpty)
	}
	return best, nil
}

// host implements archive.Host.
type host struct {
	*engine.Host
	// bucket has the settings and the keys with which the host reads a bucket; nil for a directory.
	bucket *inventory.Backup
}

func (h host) Run(ctx context.Context, command []string, file string) (stdout, stderr string, err error) {
	var keys io.Reader
	if h.bucket != nil {
		with := withStore(h.bucket, "", command[:2], command[2:]...)
		command, keys = append([]string{"sh", "-c", with.Script, "sh"}, with.Args...), with.Stdin
	}
	if file == "" {
		return h.run(ctx, keys, `exec "$@"`, command...)
	}
	dir := hostdata.ArchivePrefix + rand.Text()
	saved := path.Join(dir, "state.db")
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), patience)
		defer cancel()
		_, _, failed := h.run(ctx, nil, `rm -rf -- "$1"`, dir)
		err = cmp.Or(err, failed)
	}()
	stdout, stderr, err = h.run(ctx, keys, `umask 077; mkdir "$1" && shift && exec "$@"`, append(append([]string{dir}, command...), saved)...)
	if err == nil {
		err = Fetch(ctx, h.Host, saved, file)
	}
	return stdout, stderr, err
}

func (h host) run(ctx context.Context, input io.Reader, script string, args ...string) (stdout, stderr string, err error) {
	result, err := runMetered(ctx, h.Host, remote.Command{Label: "read the continuous backup", Script: script, Args: args, Stdin: input})
	if failed, ok := errors.AsType[*remote.CommandError](err); ok {
		stderr = failed.Stderr
	}
	return result.Stdout, stderr, err
}

// patience bounds a question that an operation can go on without.
const patience = 20 * time.Second

// Spans returns the spans of the cluster's continuous backup with its remains, for an operation that can go on
// without them.
func Spans(ctx context.Context, s *Run, tools *Reader) (spans []archive.Span, err error) {
	err = WithBackup(ctx, s, tools, BackupPlace(s.Cluster), func(r archive.Reader) (err error) {
		ctx, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		if spans, _, err = r.Catalog(ctx); errors.Is(ctx.Err(), context.DeadlineExceeded) {
			err = fmt.Errorf("no answer within %v", patience)
		}
		return Unlisted(err)
	})
	if errors.Is(err, ErrEmpty) {
		return nil, nil
	}
	return spans, err
}
