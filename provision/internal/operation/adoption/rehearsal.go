package adoption

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/provision/base/plural"
	"muster/provision/base/scratch"
	"muster/provision/hint"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/datasource"
	"muster/provision/internal/step/oldetcd"
	"muster/provision/inventory/serverflag"
	"muster/provision/snapshot"
)

// Rehearsal is the result of a move to a musterd on the workstation. Its JSON form is stable.
type Rehearsal struct {
	Takeover Takeover `json:"takeover"`
	// Dropped are the flags that the new members would not have, with the reason.
	Dropped  map[string]string `json:"dropped"`
	Revision int64             `json:"revision"`
	Keys     int64             `json:"keys"`
	// Hash is that of the keys and their history in both servers. It is empty if a compaction of etcd
	// has prevented the comparison.
	Hash          string `json:"hash"`
	SnapshotBytes int64  `json:"snapshotBytes"`
	// DatabaseBytes count against the quota. MemoryBytes are those of a musterd without clients.
	DatabaseBytes int64 `json:"databaseBytes"`
	MemoryBytes   int64 `json:"memoryBytes"`
	// SaveSeconds and LoadSeconds are measured, and PauseSeconds is estimated.
	SaveSeconds  float64 `json:"saveSeconds"`
	LoadSeconds  float64 `json:"loadSeconds"`
	PauseSeconds float64 `json:"pauseSeconds"`
}

// pause estimates for how long a move blocks writes. One host saves a snapshot of its own member meanwhile.
func (a oldCluster) pause(bytes int64) time.Duration {
	const savedPerSecond = 80 << 20
	pod := a.adoption(a.Hosts[0]).Unit == "" || a.Hosts[0].Unit().IsPod()
	return datasource.SwitchTime(pod) + time.Duration(bytes/savedPerSecond)*time.Second
}

// CheckRehearsal refuses a cluster that has no move to musterd ahead of it.
func (a *Adoption) CheckRehearsal(context.Context) error {
	switch {
	case a.oldCluster().begun() || len(a.Only(func(h *engine.Host) bool { return h.Facts.Record.ClusterID != "" })) > 0:
		return engine.Local(hint.Add(errors.New("there is nothing to rehearse: muster operates this cluster, or has begun to adopt it"), "run muster status"))
	case len(a.Only(func(h *engine.Host) bool { return h.Server.Binary != "" })) > 0:
		return engine.Local(hint.Add(errors.New("a rehearsal tries the move to musterd, but the inventory names another server"), "remove server.binary, or pass the hosts to muster adopt --rehearse"))
	}
	return nil
}

// RehearseLocally loads a snapshot into a musterd on the workstation, compares that with the running
// etcd, and deletes both copies. It only reads from the hosts.
func (a *Adoption) RehearseLocally(ctx context.Context) (*Rehearsal, error) {
	dir, remove, err := scratch.Dir(scratch.OnDisk(), "muster-try-")
	if err != nil {
		return nil, engine.Local(err)
	}
	defer remove()
	if dir, err = filepath.Abs(dir); err != nil {
		return nil, engine.Local(err)
	}
	program, err := datasource.LocalServer(ctx, a.Programs.Source, dir)
	if err != nil {
		return nil, engine.Local(err)
	}
	begun := time.Now()
	saved, err := a.Members.Save(ctx, snapshot.Place{Dir: dir, File: "snapshot.db"})
	if err != nil {
		return nil, err
	}
	saving := time.Since(begun)
	old, err := a.examination().hashOfSource(ctx, saved)
	if err != nil {
		return nil, err
	}
	r := &Rehearsal{Takeover: a.Describe(), Dropped: a.examination().dropped(), Revision: saved.Revision, Keys: int64(saved.Keys), SnapshotBytes: saved.Size, SaveSeconds: saving.Seconds()}
	server := oldetcd.Rehearsal{Dir: dir, Program: program, Snapshot: saved.Path, Quota: serverflag.Quota(a.Hosts[0].Server.Flags),
		Client: a.Members.Client, RootPassword: a.RootPassword}
	a.Report(engine.Note, "rehearsal", "", "loading the snapshot into musterd on this workstation")
	started := time.Now()
	err = server.Run(ctx, func(ctx context.Context, client *clientv3.Client) (err error) {
		loaded := time.Now()
		if err := r.compare(ctx, client, old); err != nil {
			return err
		}
		pause := a.oldCluster().pause(saved.Size) + time.Duration(len(a.Hosts))*time.Since(loaded) // each member is compared
		r.LoadSeconds, r.PauseSeconds = loaded.Sub(started).Seconds(), pause.Seconds()
		r.MemoryBytes, err = server.Memory(ctx)
		return err
	})
	if err != nil {
		return nil, engine.Local(err)
	}
	return r, nil
}

// hashOfSource asks the member that has sent a snapshot for its hash at that revision. It returns
// nil if the revision is compacted.
func (a examination) hashOfSource(ctx context.Context, saved *snapshot.Saved) (*clientv3.HashKVResponse, error) {
	c, err := a.Members.NewClients()
	if err != nil {
		return nil, err
	}
	defer c.Close()
	client, err := c.ClientOf(a.Only(func(h *engine.Host) bool { return h.Name == saved.Member })[0])
	if err != nil {
		return nil, err
	}
	// Hashing reads no more than the snapshot did.
	ctx, cancel := context.WithTimeout(ctx, a.Members.Ready.Timeout+time.Since(saved.Time))
	defer cancel()
	hash, err := client.HashKV(ctx, client.Endpoints()[0], saved.Revision)
	if errors.Is(err, rpctypes.ErrCompacted) { // an idle member is compacted at its current revision
		if hash, err = client.HashKV(ctx, client.Endpoints()[0], 0); err == nil && hash.Header.Revision != saved.Revision {
			return nil, nil
		}
	}
	if err != nil && !errors.Is(err, rpctypes.ErrCompacted) {
		return nil, engine.OnHost(saved.Member, fmt.Errorf("%s: hash the keys: %w", saved.Member, err))
	}
	return hash, nil
}

// compare reads at the revision of the snapshot, because leases expire in the copy.
func (r *Rehearsal) compare(ctx context.Context, musterd *clientv3.Client, old *clientv3.HashKVResponse) error {
	got, err := musterd.Get(ctx, "\x00", clientv3.WithFromKey(), clientv3.WithCountOnly(), clientv3.WithRev(r.Revision))
	if err != nil {
		return fmt.Errorf("count the keys in musterd: %w", err)
	}
	hash, err := musterd.HashKV(ctx, musterd.Endpoints()[0], r.Revision)
	if err != nil {
		return fmt.Errorf("hash the keys in musterd: %w", err)
	}
	status, err := musterd.Status(ctx, musterd.Endpoints()[0])
	if err != nil {
		return fmt.Errorf("get the status of musterd: %w", err)
	}
	r.DatabaseBytes = status.DbSize
	return r.judge(got.Count, hash, old)
}

func (r *Rehearsal) judge(keys int64, hash, old *clientv3.HashKVResponse) error {
	const stay = "no host was changed; do not move this cluster to musterd, and report this with the version of etcd"
	switch {
	case keys != r.Keys:
		return hint.Add(fmt.Errorf("musterd has %s at revision %d, but etcd has %d",
			plural.Of(keys, "key"), r.Revision, r.Keys), stay)
	case old == nil || old.CompactRevision != hash.CompactRevision:
	case old.Hash != hash.Hash:
		return hint.Add(fmt.Errorf("the hash of the keys at revision %d is %08x in musterd, but %08x in etcd", r.Revision, hash.Hash, old.Hash), stay)
	default:
		r.Hash = fmt.Sprintf("%08x", hash.Hash)
	}
	return nil
}
