package replica

import (
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"muster/kvserver/disk"
	"muster/kvserver/hint"
	"muster/kvserver/internal/replica/internal/raftconfig"
	"muster/kvserver/internal/replica/internal/raftlog"
	"muster/kvserver/internal/store/machine"
	"muster/kvserver/report"
)

// dataLossTimeout bounds the wait at the start for the answers of the other initial members
// whether this member had data before.
const dataLossTimeout = time.Second

// restoringDir is where the snapshot is restored before it replaces the store.
const restoringDir = "restoring"

// The first entry of a cluster is in no log: the initial members, and the data of a
// restored snapshot, are in the stores of the initial members. A member that joins
// later asks for the first entry, cannot get it, and receives a snapshot of the
// store instead. The entry after the first is empty and the same on every member; it
// distinguishes a new log from a lost one.
const (
	bootstrapIndex = 1
	bootstrapTerm  = 1
)

// raftTermKey is where raft keeps its term in the stable store (its api.go).
var raftTermKey = []byte("CurrentTerm")

// identify returns the identity of the data directory. A new directory gets its
// identity before anything else, so that a start can be repeated wherever it was
// interrupted. A directory that contains data without an identity is refused.
func identify(config Config) (Identity, error) {
	known, err := loadIdentity(config.disk, config.Dir)
	if err != nil {
		return Identity{}, err
	}
	snapshot := ""
	if config.Restore != nil {
		snapshot = config.Restore.Snapshot
	}
	if known != nil {
		err = known.admit(config, snapshot)
		if err == nil {
			err = keepEtcdOut(config.disk, config.Dir)
		}
		return *known, err
	}
	if config.ForceNewCluster && config.Restore == nil {
		return Identity{}, hint.Add(fmt.Errorf("--force-new-cluster needs the data of a member, but %s has none", config.Dir), "set --data-dir to the right directory, or do not pass the flag")
	}
	if err := refuseUnknownData(config.disk, config.Dir); err != nil {
		return Identity{}, err
	}
	identity := Identity{
		Cluster: ID(config.Cluster.ID),
		Member:  ID(config.Self.ID),
		Name:    config.Self.Name,
		Token:   config.Cluster.Token,

		Snapshot: snapshot,
		Joined:   config.Join,
	}
	if err := identity.save(config.disk, config.Dir); err != nil {
		return identity, err
	}
	return identity, keepEtcdOut(config.disk, config.Dir)
}

// admit returns why the data with this identity cannot start with a configuration.
func (i Identity) admit(config Config, snapshot string) (err error) {
	if !config.ForceNewCluster { // the new cluster takes name and token from the flags
		err = i.Check(config.Dir, config.Self.Name, config.Cluster.Token)
	}
	if err == nil {
		err = i.checkSnapshot(config.Dir, snapshot)
	}
	if err == nil && i.Removed {
		err = removedError(config.Dir, i.Member)
	}
	if err == nil && !config.ForceNewCluster {
		err = i.checkCurrent(config.Dir)
	}
	return err
}

// refuseUnknownData is for a directory without an identity.
func refuseUnknownData(files vfs.FS, dir string) error {
	names, err := files.List(dir)
	if err != nil {
		return fmt.Errorf("read the data directory: %w", err)
	}
	for _, name := range names {
		if name == "kv" || name == "log" || name == "snapshots" || name == etcdDirectory {
			return hint.Add(report.Damaged.Wrap(fmt.Errorf("%w: %s contains %q but no %s, and musterd does not overwrite unknown data", ErrForeignData, dir, name, identityFile)), "set --data-dir to the right directory, or move this one away")
		}
	}
	return nil
}

// etcdDirectory is the directory in which etcd keeps a member's data. Without it
// etcd creates a new cluster, whatever else is in the data directory: kubeadm
// upgrade, which writes a manifest with etcd's image and this data directory, would
// make the kube-apiserver read an empty store. A file with that name prevents etcd
// from starting, and kubeadm then restores the previous manifest.
const etcdDirectory = "member"

const keepEtcdOutText = "The data in this directory belongs to musterd. etcd would create an empty cluster here;\nthis file prevents etcd from starting.\n"

func keepEtcdOut(files vfs.FS, dir string) error {
	path := filepath.Join(dir, etcdDirectory)
	if info, err := files.Stat(path); err == nil && info.Mode().IsRegular() {
		return nil
	}
	if err := disk.WriteFile(files, path, []byte(keepEtcdOutText)); err != nil {
		return fmt.Errorf("write the file that prevents etcd from starting: %w", err)
	}
	return nil
}

// bootstrapper creates the first state of a new member.
type bootstrapper struct {
	*local
	check *dataLossCheck
}

// bootstrap creates the cluster if this member is new; every initial member does the
// same. The identity is marked last, so that a member that lost its log is never
// mistaken for a new one. A member that joins a cluster waits for the snapshot from
// the leader.
func (b *bootstrapper) bootstrap() error {
	switch {
	case b.identity.Founded:
		return b.complete()
	case b.snapshots.Index() > 0:
		b.markBootstrapped() // stopped between creating or receiving the state and marking it
		return nil
	case b.identity.Joined:
		return nil
	}
	if err := b.check.askAll(b.ctx); err != nil {
		return err
	}
	if b.config.Restore != nil {
		if err := b.restore(); err != nil {
			return err
		}
	}
	configuration, members := b.initialState()
	position := machine.Position{
		Index: bootstrapIndex, Term: bootstrapTerm,
		ConfigurationIndex: bootstrapIndex, Configuration: raft.EncodeConfiguration(configuration),
	}
	if err := b.machine.Membership().Seed(members, position); err != nil {
		return fmt.Errorf("write the initial members: %w", err)
	}
	if err := b.log.SetUint64(raftTermKey, bootstrapTerm); err != nil {
		return fmt.Errorf("bootstrap the cluster: %w", err)
	}
	if err := b.log.Wipe(); err != nil { // of an earlier start that was stopped
		return fmt.Errorf("bootstrap the cluster: %w", err)
	}
	if err := b.log.StoreLog(&raft.Log{Index: bootstrapIndex + 1, Term: bootstrapTerm, Type: raft.LogNoop}); err != nil {
		return fmt.Errorf("bootstrap the cluster: %w", err)
	}
	if err := b.snapshots.Bootstrap(bootstrapIndex, bootstrapTerm, configuration); err != nil {
		return fmt.Errorf("bootstrap the cluster: %w", err)
	}
	b.markBootstrapped()
	return nil
}

func (b *bootstrapper) initialState() (configuration raft.Configuration, members []machine.Member) {
	for _, peer := range b.config.Cluster.Peers {
		configuration.Servers = append(configuration.Servers, raft.Server{
			Suffrage: raft.Voter, ID: raftconfig.ServerID(peer.ID), Address: raftconfig.Address{PeerURLs: peer.PeerURLs}.Encode(),
		})
		members = append(members, machine.Member{ID: peer.ID, Name: peer.Name, PeerURLs: peer.PeerURLs})
	}
	return configuration, members
}

// complete refuses to start if the log of the member is missing: a new log would
// forget votes and acknowledged writes.
func (b *bootstrapper) complete() error {
	lost, err := isNew(b.log, b.snapshots.Index())
	if lost {
		return missingData(b.config.Dir, "raft log")
	}
	return err
}

// isNew reports whether a log cannot be that of a member with data and a snapshot at an index.
func isNew(log *raftlog.Log, snapshot uint64) (bool, error) {
	term, err := log.GetUint64(raftTermKey)
	if err != nil {
		return false, fmt.Errorf("read the raft log: %w", err)
	}
	last, err := log.LastIndex()
	if err != nil {
		return false, fmt.Errorf("read the raft log: %w", err)
	}
	return term == 0 || last == 0 && snapshot <= bootstrapIndex, nil
}

// missingData is the error for a member that has data but lacks a part of it.
func missingData(dir, what string) error {
	return hint.Add(report.Damaged.Wrap(partlyWipedError{dir, what}), "restore it, or remove the member from the cluster and add it again, as `muster replace` does")
}

// partlyWipedError is an ErrWiped that does not call the data directory empty.
type partlyWipedError struct{ dir, what string }

func (e partlyWipedError) Error() string {
	return fmt.Sprintf("according to %s in %s this member has data, but its %s is missing", identityFile, e.dir, e.what)
}

func (partlyWipedError) Unwrap() error { return ErrWiped }

// restore builds the store from the snapshot. It replaces the whole store, including
// what an interrupted start has left.
func (b *bootstrapper) restore() error {
	dir := filepath.Join(b.config.Dir, restoringDir)
	if err := b.config.disk.RemoveAll(dir); err != nil {
		return fmt.Errorf("restore a snapshot: %w", err)
	}
	if err := b.config.Restore.Build(b.ctx, dir, machine.Options{FS: b.config.disk, OnFatal: b.fail, Logger: b.logger}); err != nil {
		return fmt.Errorf("restore a snapshot: %w", errors.Join(err, b.config.disk.RemoveAll(dir)))
	}
	if err := b.machine.Install(dir); err != nil {
		return fmt.Errorf("restore a snapshot: %w", err)
	}
	if replaces := b.config.Restore.Replaces; len(replaces) > 0 {
		if err := b.machine.SetReplaces(replaces); err != nil {
			return fmt.Errorf("restore a snapshot: %w", err)
		}
	}
	b.logger.Info("snapshot restored", "origin", b.config.Restore.Snapshot, "revision", b.machine.Revision())
	return nil
}

func (b *bootstrapper) markBootstrapped() {
	b.check.save(func(i *Identity) { i.Founded = true })
}
