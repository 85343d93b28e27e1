// Package backups finds the backup that a command line names, and opens or compares it.
package backups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"muster/cmd/muster/internal/hostname"
	"muster/cmd/muster/internal/usage"
	"muster/kvserver/report"
	"muster/provision"
	"muster/provision/archive"
	"muster/provision/base/scratch"
	"muster/provision/hint"
	"muster/provision/inventory"
	"muster/provision/snapshot"
	"muster/templates/shellword"
)

// Source says what is restored: a snapshot, or a state of a continuous backup.
type Source struct {
	File     string // or the place of a continuous backup; empty for that of the inventory
	At       string
	History  string
	Identity string
	// TryAll is as in archive.Reader.
	TryAll bool
}

// inArchive reports whether the source is a continuous backup.
func (s Source) inArchive() bool {
	if _, object := s.split(); s.File == "" || s.At != "" || s.History != "" || object != "" || strings.Contains(s.File, "://") {
		return true
	}
	info, err := os.Stat(s.File)
	return err == nil && info.IsDir()
}

var objectPath = regexp.MustCompile(`^(.+)/([0-9a-f]+(?:\.\d+)?/snapshot-[\dTZrB-]+\.db(\.zst)?(?:\.age)?)$`)

// split returns the place and the name of a snapshot in a backup location, or else the file as it is.
func (s Source) split() (place, object string) {
	m := objectPath.FindStringSubmatch(s.File)
	if m == nil {
		return s.File, ""
	}
	if _, err := os.Stat(s.File); m[3] == "" && (err == nil || s.onHost()) { // that of an etcd is an ordinary snapshot
		return s.File, ""
	}
	return m[1], m[2]
}

// IsSnapshot reports whether the source is a file, which Open reads without an inventory.
func (s Source) IsSnapshot() bool { return !s.inArchive() && !s.onHost() }

var hostPath = regexp.MustCompile(`^[\w.-]+:/[^/]`)

// onHost reports whether the source has the form HOST:PATH, and is no file on the workstation.
func (s Source) onHost() bool {
	_, err := os.Stat(s.File)
	return err != nil && hostPath.MatchString(s.File)
}

// local returns the path of a snapshot on the workstation. It copies one that is on a host.
func (s Source) local(ctx context.Context, cluster *inventory.Cluster, o provision.Options) (string, error) {
	if _, err := os.Stat(s.File); err != nil && cluster != nil && filepath.Base(s.File) == s.File {
		listed := filepath.Join(provision.BackupDir(cluster), s.File) // backup list shows only the names of these
		if _, err := os.Stat(listed); err == nil {
			return listed, nil
		}
		if s.File == "latest" {
			return "", usage.Error(errors.New(`there is no snapshot with the name "latest"`),
				"without an argument muster takes the newest state of backup.to; muster backup list shows the snapshots")
		}
	}
	if !s.onHost() {
		return s.File, nil
	}
	host, file, _ := strings.Cut(s.File, ":")
	return provision.FetchSnapshot(ctx, cluster, o, hostname.Of(host, cluster), file)
}

var errNoArchive = usage.Error(errors.New("the inventory has no continuous backup"),
	"pass a snapshot that muster backup list shows, or the location of a continuous backup")

// Place returns where the continuous backup is.
func (s Source) Place(cluster *inventory.Cluster) (archive.Place, error) {
	place := provision.ArchivePlace(cluster)
	s.File, _ = s.split()
	if s.File != "" {
		place.URL = s.File
	}
	if s.File != "" && !strings.Contains(s.File, "://") {
		info, err := os.Stat(s.File)
		if err == nil && info.Mode().IsRegular() || s.onHost() {
			return place, usage.Error(fmt.Errorf("%s is a file, not a continuous backup", s.File), "a snapshot has only one state: omit the time, or pass the directory or bucket of a continuous backup")
		}
		if place.URL, err = filepath.Abs(s.File); err != nil {
			return place, err
		}
	}
	if !strings.HasPrefix(strings.ToLower(place.URL), "s3://") {
		place = archive.Place{URL: place.URL}
	}
	place.Identity = s.Identity
	if place.URL == "" {
		return place, errNoArchive
	}
	return place, nil
}

// request returns what is wanted of the continuous backup.
func (s Source) request(cluster *inventory.Cluster) (want provision.ArchiveRequest, err error) {
	if want.Place, err = s.Place(cluster); err != nil {
		return want, err
	}
	if _, want.Object = s.split(); want.Object != "" && s.At+s.History != "" {
		return want, usage.Error(fmt.Errorf("%s is one snapshot", s.File), "omit the time and the timeline, or pass the location instead")
	}
	want.History, want.TryAll = s.History, s.TryAll
	want.At, err = ParseTime(s.At)
	return want, err
}

// Opened is a backup as an unencrypted snapshot.
type Opened struct {
	// Name is the backup for messages, and File can be read until Close.
	Name, File string
	// State is nil unless the backup is a continuous one.
	State *provision.ArchivedState
	// Close deletes the decrypted copy of an encrypted backup.
	Close func()
}

// Open decrypts a snapshot, or saves a state of a continuous backup beside the other backups.
// If IsSnapshot is true, the cluster may be nil.
func (s Source) Open(ctx context.Context, cluster *inventory.Cluster, o provision.Options) (Opened, error) {
	if !s.inArchive() {
		name, err := s.local(ctx, cluster, o)
		if err != nil {
			return Opened{}, err
		}
		file, remove, err := snapshot.Decrypted(ctx, name, s.Identity)
		return Opened{Name: name, File: file, Close: remove}, err
	}
	want, err := s.request(cluster)
	if err != nil {
		return Opened{}, err
	}
	state, err := provision.SaveFromArchive(ctx, cluster, o, want)
	if command := s.restoreBefore(err); command != "" && s.At == "" { // the command may have no flag --at
		repair := "muster status shows whether the leader repairs the backup"
		if cluster.SendsSnapshots() {
			service := strings.TrimSuffix("musterd-"+cluster.Instance, "-")
			repair = "send a new snapshot with muster exec " + cluster.Hosts[0].Name + " -- systemctl start " + service + "-backup.service"
		}
		return Opened{}, hint.Add(err, repair+"; if the cluster is lost, run: "+command)
	}
	if err != nil {
		return Opened{}, err
	}
	opened := Opened{Name: state.File, File: state.File, State: state, Close: func() {}}
	if s.encrypted(cluster) {
		opened.Name = want.Place.URL
		opened.File, opened.Close, err = scratch.Take(state.File)
	}
	return opened, err
}

// restoreBefore returns the command that restores the newest state which an error names; empty if it names none.
func (s Source) restoreBefore(err error) string {
	var at string
	if _, unnamed := fmt.Sscanf(hint.Of(err), report.RestoreAt, &at); unnamed != nil {
		return ""
	}
	s.File, _ = s.split()
	words := []string{"muster", "restore", "--at", at}
	for _, given := range [][]string{{"--history", s.History}, {"--identity", s.Identity}, {s.File}} {
		if given[len(given)-1] != "" {
			words = append(words, given...)
		}
	}
	return shellword.Join(words...)
}

func (s Source) encrypted(cluster *inventory.Cluster) bool {
	return s.Identity != "" || cluster.Backup.EncryptTo() != ""
}

// Discard deletes a file if it is a state that was read from an encrypted continuous backup.
func (s Source) Discard(cluster *inventory.Cluster, file string) {
	if s.inArchive() && s.encrypted(cluster) && filepath.Dir(file) == provision.ArchivedStatesDir(cluster) {
		_ = os.Remove(file) // a restore may have encrypted it
	}
}

// AfterNewest reports whether the time of the source is later than the newest state of a history.
func (s Source) AfterNewest(spans []archive.Span) bool {
	at, _ := ParseTime(s.At) // the state was read with it
	return !at.IsZero() && !slices.ContainsFunc(spans, func(span archive.Span) bool { return at.Sub(span.To) < time.Second })
}

// Prepare sets the file and the source of a restore. A restore that was interrupted goes on
// with its own state, unless another one is asked for. If a state of a continuous backup was
// saved, Prepare returns it; choose is as in provision.ArchiveRequest.
func (s Source) Prepare(ctx context.Context, cluster *inventory.Cluster, o provision.Options, how *provision.RestoreOptions, choose func([]provision.ArchivedState) (int, error)) (*provision.ArchivedState, error) {
	if !s.inArchive() {
		var err error
		host, _, _ := strings.Cut(s.File, ":")
		if how.File, how.Identity = s.File, s.Identity; !slices.ContainsFunc(cluster.Hosts, func(h inventory.Host) bool { return h.Name == host }) {
			how.File, err = s.local(ctx, cluster, o) // it explains an unknown host
		}
		return nil, err
	}
	want, unusable := s.request(cluster)
	request := ""
	if s.File+s.At+s.History != "" {
		at := want.At.UTC().Format(time.RFC3339Nano)
		if ago, ok := relative(normalized(s.At)); ok { // the same command must resume with the same state
			at = ago.String()
		}
		request = fmt.Sprintf("%s %s %s", want.Place.URL, cmp.Or(want.Object, want.History), at)
	}
	if unusable != nil && request != "" {
		return nil, unusable
	}
	begun, err := provision.InterruptedRestore(ctx, cluster, o, request)
	var unreachable *provision.Failure
	switch {
	case unusable != nil && begun == nil && (err == nil || errors.As(err, &unreachable)):
		return nil, unusable
	case err != nil:
		return nil, err
	case begun != nil:
		how.File, how.Source.Request = begun.File, begun.Request
		how.BumpRevision, how.AboveKnown = begun.Bump, false
		return nil, nil
	}
	want.Choose, want.ForRestore = choose, true
	state, err := provision.SaveFromArchive(ctx, cluster, o, want)
	if command := s.restoreBefore(err); command != "" {
		return nil, hint.Add(err, "to restore the newest state that can be read, run: "+command)
	}
	if err != nil {
		return nil, err
	}
	how.File = state.File
	how.Source = provision.RestoreSource{
		Place: want.Place.URL, History: state.History, Index: state.Index, ClusterID: state.Cluster, Time: state.Time, Request: request,
	}
	if state.Snapshot != "" {
		how.Source.Place = ""
	}
	return state, nil
}

// CheckPast returns an error if the time of the source is in the future.
func (s Source) CheckPast() error {
	const clockDifference = time.Minute
	at, err := ParseTime(s.At)
	if err == nil && time.Until(at) > clockDifference {
		return usage.Error(fmt.Errorf("%s is in the future; it is %s now", s.At, time.Now().Format(ZonedFormat)), "check the time and its zone; muster backup list shows the times that the backup has")
	}
	return err
}

// ClusterID returns the ID of the cluster that has written the backup; empty if it is unknown.
func (b Opened) ClusterID() string {
	if b.State != nil {
		return b.State.Cluster
	}
	if recorded, err := snapshot.ReadManifest(b.Name); err == nil && recorded != nil {
		return recorded.ClusterID
	}
	return ""
}
