// Package verify checks that a backup can be restored, and that it contains the keys of its cluster.
package verify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"muster/provision"
	"muster/provision/archive"
	"muster/provision/base/scratch"
	"muster/provision/hint"
	"muster/provision/inventory"
	"muster/provision/simulated"
	"muster/provision/snapshot"
)

// Request names the backup to verify.
type Request struct {
	// File is an unencrypted snapshot. Name is the backup for messages; a manifest is looked for beside it.
	Name, File string
	// State is the result of provision.SaveFromArchive, or nil unless the backup is a continuous one.
	State *provision.ArchivedState
	// Newest is set if State is the newest one in the backup location of the inventory. Only such a backup can be late.
	Newest bool
	// InProcess loads the backup with the storage library of etcd instead of musterd. Only Linux has that choice.
	InProcess bool
}

// Result is what Backup has found. Its JSON form is stable.
type Result struct {
	File     string  `json:"file"`
	Revision int64   `json:"revision"`
	Keys     int     `json:"keys"`
	Seconds  float64 `json:"seconds"`
	// Time is that of the last write in a continuous backup, or of a snapshot with a manifest, and Age the seconds since.
	Time time.Time `json:"time,omitzero"`
	Age  float64   `json:"ageSeconds,omitzero"`
	// Late reports that the continuous backup of the inventory has stopped, and LateUnknown says why that is unknown.
	// Findings are those of status about the backups.
	Late        bool                `json:"late"`
	LateUnknown string              `json:"lateUnknown,omitempty"`
	Findings    []provision.Finding `json:"findings,omitempty"`
	// Compared reports whether the cluster still has the history up to the revision. If it
	// has, its keys are equal.
	Compared bool `json:"compared"`
	// Unreached says why no member could be asked.
	Unreached string `json:"unreached,omitempty"`
	// Decryption says which other backups of the location the identity cannot decrypt. It is that of Request.State.
	Decryption archive.Decryption `json:"decryption,omitzero"`
	// MissingKeys are the encryption keys of Kubernetes that are not saved. KeysUnchecked says why that is unknown.
	// Backup leaves both to its caller, who gets them from provision.UnsavedKeys.
	MissingKeys   []provision.MissingKey `json:"missingKeys,omitempty"`
	KeysUnchecked string                 `json:"keysUnchecked,omitempty"`
}

// Err returns an error if the backup of a cluster is late.
func (r *Result) Err(cluster *inventory.Cluster) error {
	switch {
	case !r.Late:
		return nil
	case cluster.SendsSnapshots():
		return errors.New("the backup location has no recent snapshot")
	}
	return errors.New("the continuous backup has stopped")
}

// zonedFormat shows a time that may be used on another machine.
const zonedFormat = time.DateTime + "Z07:00"

// loaded is a snapshot with the hash of its keys.
type loaded struct {
	snapshot.Contents
	hash            uint32
	compactRevision int64
}

// Backup loads a snapshot on this machine, and compares the hash of
// its keys with that of the cluster at the same revision. It is an error if the hashes differ, or
// if a continuous backup has a gap or cannot be compared.
func Backup(ctx context.Context, cluster *inventory.Cluster, o provision.Options, request Request) (*Result, error) {
	result, err := compare(ctx, cluster, o, request)
	if err != nil {
		return result, err
	}
	if request.Newest && request.State != nil {
		if result.Findings, result.Late, err = provision.JudgeBackup(ctx, cluster, o, request.State.State); err != nil {
			result.LateUnknown = strings.ReplaceAll(err.Error(), "\n", "; ")
		}
	}
	return result, ctx.Err()
}

func compare(ctx context.Context, cluster *inventory.Cluster, o provision.Options, request Request) (*Result, error) {
	begun, file := time.Now(), request.Name
	backup, err := load(ctx, o, request)
	if err != nil {
		return nil, err
	}
	result := &Result{File: file, Revision: backup.Revision, Keys: backup.Keys, Seconds: time.Since(begun).Seconds()}
	if request.State != nil {
		result.Decryption = request.State.Decryption
	}
	if result.Time = request.time(); !result.Time.IsZero() {
		result.Age = max(0, time.Since(result.Time).Seconds())
	}
	current, err := provision.KeyHash(ctx, cluster, o, backup.Revision)
	switch {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case errors.Is(err, rpctypes.ErrCompacted), errors.Is(err, rpctypes.ErrFutureRev):
		return result, request.gap(cluster)
	case err != nil:
		cause := strings.ReplaceAll(err.Error(), "\n", "; ") // it has a line for each host
		if request.State == nil {                            // an off-site check of a file has no cluster
			result.Unreached = cause
			return result, nil
		}
		return nil, hint.Add(fmt.Errorf("%s can be restored, but its keys cannot be compared with cluster %s: %s", file, cluster.Name, cause),
			"run muster status to see why no member answers")
	}
	// Without any key, the hash of an etcd includes the compacted versions that it has not removed yet.
	isUndefined := backup.Keys == 0 && backup.compactRevision > 0 && current.Hash != backup.hash
	result.Compared = current.CompactRevision == backup.compactRevision && !isUndefined
	if result.Compared && current.Hash != backup.hash {
		return nil, fmt.Errorf("%s differs from cluster %s at revision %d: the hash of its keys is %x, that of the cluster is %x", file,
			cluster.Name, backup.Revision, backup.hash, current.Hash)
	}
	return result, request.gap(cluster)
}

// time is zero for a snapshot without a manifest.
func (r Request) time() time.Time {
	if r.State != nil {
		return r.State.Time
	}
	if recorded, err := snapshot.ReadManifest(r.Name); err == nil && recorded != nil {
		return recorded.Time
	}
	return time.Time{}
}

// gap describes the newest gap of a continuous backup within its reach.
func (r Request) gap(cluster *inventory.Cluster) error {
	if r.State == nil {
		return nil
	}
	reach := inventory.DefaultBackupReach
	if cluster.Backup != nil {
		reach = cmp.Or(cluster.Backup.Reach, reach)
	}
	spans := slices.SortedFunc(slices.Values(r.State.Spans), func(a, b archive.Span) int { return cmp.Compare(b.Index, a.Index) })
	if len(spans) < 2 || !spans[1].Broken || spans[1].Periodic || r.State.Time.Sub(spans[0].From) > reach.Duration() {
		return nil
	}
	return hint.Add(fmt.Errorf("the continuous backup has a gap from %s to %s; its newest state can be restored",
		spans[1].To.Add(time.Second-1).Local().Format(zonedFormat), spans[0].From.Local().Format(zonedFormat)),
		"muster logs has the cause, such as an outage or an expiry rule of the bucket; the gap is reported until it is older than backup.reach")
}

func load(ctx context.Context, o provision.Options, request Request) (loaded, error) {
	dir, remove, err := scratch.Dir(scratch.OnDisk(), "muster-verify-")
	if err != nil {
		return loaded{}, err
	}
	defer remove()
	if request.InProcess || runtime.GOOS != "linux" { // simulated hosts need Linux
		return loadInProcess(ctx, request.File, dir)
	}
	return restoreToSimulatedHost(ctx, o, request.File, dir)
}

func restoreToSimulatedHost(ctx context.Context, o provision.Options, file, dir string) (_ loaded, err error) {
	hosts, err := simulated.StartCluster(simulated.ClusterOptions{Dir: dir, Hosts: 1, Name: "verify", Lenient: true, Log: o.Log})
	if err != nil {
		return loaded{}, fmt.Errorf("start a simulated host: %w", err)
	}
	defer func() { err = errors.Join(err, hosts.Close()) }()
	text, err := os.Open(hosts.Inventory)
	if err != nil {
		return loaded{}, err
	}
	defer text.Close()
	cluster, _, err := inventory.Load(hosts.Inventory, text)
	if err != nil {
		return loaded{}, err
	}
	o.SSH.SSHDir, o.SSH.ConfigFiles, o.SSH.AgentSocket = filepath.Dir(hosts.Inventory), []string{}, "none"
	if o.Reporter != nil {
		o.Reporter = withoutKeyWarnings{o.Reporter}
	}
	o.Accept = func(context.Context, provision.Harm) (bool, error) { return true, nil } // the simulated host has nothing to lose
	report, err := provision.Restore(ctx, cluster, o, provision.RestoreOptions{
		File: file, Confirm: func(provision.Loss) (bool, error) { return true, nil },
	})
	if err != nil {
		return loaded{}, fmt.Errorf("restore %s to a simulated host: %w", file, err)
	}
	hash, err := provision.KeyHash(ctx, cluster, o, report.Snapshot.Revision)
	if err != nil {
		return loaded{}, err
	}
	return loaded{report.Snapshot, hash.Hash, hash.CompactRevision}, nil
}

// withoutKeyWarnings drops those of a simulated cluster, whose certificate directory has no saved keys.
type withoutKeyWarnings struct{ next provision.Reporter }

// Report implements engine.Reporter.
func (w withoutKeyWarnings) Report(e provision.Event) {
	if e.Kind != provision.EventWarning || e.Step != "encryption keys" {
		w.next.Report(e)
	}
}
