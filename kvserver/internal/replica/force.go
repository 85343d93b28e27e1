package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"muster/kvserver/hint"
	"muster/kvserver/internal/network/peerport"
	"muster/kvserver/internal/replica/internal/raftconfig"
	"muster/kvserver/internal/replica/internal/raftlog"
	"muster/kvserver/internal/replica/internal/snapshotstore"
	"muster/kvserver/internal/replica/peerpb"
)

// ErrNotAlone is returned when a cluster is to be cut down to one member while
// others still run: there would be two clusters with the same id.
var ErrNotAlone = errors.New("other members are still running")

// forcer makes a cluster of one from the data of a member.
type forcer struct{ *local }

// force makes this member the only one, with everything that is in its log:
// what was acknowledged may be there and nowhere else any more. The others are
// removed by an entry like any other, which this member alone commits.
func (f *forcer) force() error {
	index, term := f.snapshots.Position()
	if err := f.log.Fit(index, term); err != nil {
		return err
	}
	last, err := f.log.LastIndex()
	if err != nil {
		return fmt.Errorf("read the raft log: %w", err)
	}
	last = max(last, index)
	configuration, err := latestConfiguration(f.log, f.snapshots, last)
	if err != nil {
		return err
	}
	self, found := raftconfig.Find(configuration.Servers, f.Member())
	if !found {
		return hint.Add(fmt.Errorf("%w: --force-new-cluster cannot keep the old cluster ID with this data", peerport.ErrRemoved), "restore a snapshot with --restore-snapshot")
	}
	if len(configuration.Servers) == 1 && self.Suffrage == raft.Voter {
		f.logger.Warn("--force-new-cluster: this member is already the only member", "hint", "do not pass the flag again")
		return nil
	}
	if err := f.othersAreGone(configuration); err != nil {
		return err
	}
	at, err := raftconfig.ParseAddress(self.Address)
	if err != nil {
		return err
	}
	alone := raft.Configuration{Servers: []raft.Server{{Suffrage: raft.Voter, ID: self.ID, Address: raftconfig.Address{PeerURLs: at.PeerURLs}.Encode()}}}
	if term, err = f.log.GetUint64(raftTermKey); err != nil {
		return fmt.Errorf("read the raft log: %w", err)
	}
	if err := f.log.StoreLog(&raft.Log{Index: last + 1, Term: term, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(alone)}); err != nil {
		return fmt.Errorf("--force-new-cluster: %w", err)
	}
	f.logger.Warn("--force-new-cluster: all other members are permanently removed", "members", len(configuration.Servers), "index", last+1,
		"hint", "do not pass the flag again, and add new members")
	return nil
}

// latestConfiguration is that of the last membership entry up to last, which
// need not have been committed.
func latestConfiguration(log *raftlog.Log, store *snapshotstore.Store, last uint64) (raft.Configuration, error) {
	snapshots, err := store.List()
	if err != nil {
		return raft.Configuration{}, err
	}
	var first uint64
	var latest raft.Configuration
	if len(snapshots) > 0 {
		first, latest = snapshots[0].Index, snapshots[0].Configuration
	}
	for index := last; index > first; index-- {
		var entry raft.Log
		if err := log.GetLog(index, &entry); err != nil {
			return latest, fmt.Errorf("read the raft log: %w", err)
		}
		if entry.Type == raft.LogConfiguration {
			return raft.DecodeConfiguration(entry.Data), nil
		}
	}
	return latest, nil
}

func (f *forcer) othersAreGone(configuration raft.Configuration) error {
	ctx, cancel := context.WithTimeout(f.ctx, askTimeout)
	defer cancel()
	others := slices.DeleteFunc(slices.Clone(configuration.Servers), func(s raft.Server) bool { return s.ID == raftconfig.ServerID(f.Member()) })
	answers := make(chan error, len(others))
	for _, server := range others {
		go func() { answers <- f.isGone(ctx, server) }()
	}
	var errs []error
	for range others {
		errs = append(errs, <-answers)
	}
	return errors.Join(errs...)
}

func (f *forcer) isGone(ctx context.Context, server raft.Server) error {
	member, err := raftconfig.MemberID(server.ID)
	if err != nil {
		return err
	}
	at, err := raftconfig.ParseAddress(server.Address)
	if err != nil {
		return err
	}
	client, err := f.peers.client(member, at.PeerURLs)
	if err != nil {
		return err
	}
	if _, err := client.Term(ctx, &peerpb.TermRequest{}); err != nil {
		return nil //nolint:nilerr // whatever it is, nobody answers there as this member
	}
	return hint.Add(fmt.Errorf("%w: --force-new-cluster requires that all other members are lost, but member %x answers at %s", ErrNotAlone, member, at.PeerURLs), "stop it permanently first, or use `etcdctl member remove`")
}
