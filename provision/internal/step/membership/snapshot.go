package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/dustin/go-humanize"

	"muster/pki"
	"muster/provision/base/plural"
	"muster/provision/etcdclient"
	"muster/provision/hint"
	"muster/provision/internal/engine"
	"muster/provision/internal/etcd/connpool"
	"muster/provision/internal/workstation"
	"muster/provision/snapshot"
)

// snapshotsKept is the number of snapshots from before changes that are kept.
const snapshotsKept = 14

// ErrNoMember is the error of a cluster of which no member can be asked.
var ErrNoMember = hint.Add(errors.New("there is no healthy member to save a snapshot from"), "run muster status to see the state of each member; docs/cluster-down.md shows how to save the data without a quorum")

// BackupDir returns a directory for snapshots of the cluster, beside the directory of its
// certificates.
func (c *Cluster) BackupDir(name string) string {
	if workstation.IsSeparate(c.Run.Cluster) { // the original may have the same directory
		name += "-of-copy"
	}
	return filepath.Join(workstation.BackupsBesidePKI(c.Run.Cluster), name)
}

// SaveBefore saves a snapshot that precedes the changes of the operation.
func (c *Cluster) SaveBefore(ctx context.Context) error {
	saved, err := c.Save(ctx, snapshot.Place{Dir: c.BackupDir("before-" + c.Operation), Keep: snapshotsKept})
	if err == nil {
		workstation.NoteInLedger(c.Run.Cluster, c.Log, func(e *workstation.Ledger) { e.Saved(saved.ClusterID, saved.Revision) })
	}
	return err
}

// SaveFirst is SaveBefore for the first step of an operation that disturbs a member. A host keeps such a snapshot, too.
func (c *Cluster) SaveFirst(ctx context.Context) error {
	if !c.saved && len(c.Replaced) > 0 { // a repair does not wait for a large download
		c.saved, _ = c.keepOnHost(ctx, largeDownload) // a failure is tried again below
	}
	if c.saved {
		return nil
	}
	if err := c.SaveBefore(ctx); err != nil {
		return fmt.Errorf("save a snapshot before the members are changed: %w", err)
	}
	c.saved = true
	if _, err := c.keepOnHost(ctx, 0); err != nil && ctx.Err() == nil {
		c.warnOfOnlyCopy(err)
	}
	return ctx.Err()
}

// Save saves a snapshot of the cluster on the workstation. It asks the members whose host is
// connected, the followers first, until one has sent a complete one. The snapshot has every
// write that was acknowledged before. The recipient of the inventory encrypts it, unless the place
// names a file without the suffix .age.
func (c *Cluster) Save(ctx context.Context, place snapshot.Place) (*snapshot.Saved, error) {
	sources := c.sources(ctx)
	if len(sources) > 0 || len(c.Former) == 0 {
		return c.SaveFrom(ctx, place, sources...)
	}
	conversation, err := c.NewClients()
	if err != nil {
		return nil, err
	}
	url, _ := conversation.askFormer(ctx)
	if url == "" {
		return nil, ErrNoMember
	}
	through := c.Hosts[0] // its own member has not started
	defer func(own string) { through.Serving.ClientURL = own }(through.Serving.ClientURL)
	through.Serving.ClientURL = url
	return c.SaveFrom(ctx, place, through)
}

// SaveFrom is Save with the hosts to ask, in their order.
func (c *Cluster) SaveFrom(ctx context.Context, place snapshot.Place, hosts ...*engine.Host) (*snapshot.Saved, error) {
	wanted := strings.HasSuffix(place.File, snapshot.EncryptedSuffix)
	if !place.Unencrypted && (place.File == "" || wanted) { // other files are those that an operation goes on with
		place.Recipient = cmp.Or(place.Recipient, c.Run.Cluster.Backup.EncryptTo())
	}
	if wanted && place.Recipient == "" {
		return nil, engine.Local(hint.Add(fmt.Errorf("%s cannot be encrypted: the inventory has no backup.recipient", place.File), "add one, or name a file without .age"))
	}
	failed := []error{}
	for _, h := range hosts {
		saved, err := c.saveFrom(ctx, h, place)
		if err == nil {
			if err := c.keepOutOfGit(saved.Path); err != nil {
				return saved, engine.Local(err)
			}
			c.Report(engine.Note, h.Step(), "", fmt.Sprintf("saved %s: revision %d, %s, %s, from %s",
				saved.Path, saved.Revision, plural.Of(saved.Keys, "key"), humanize.IBytes(uint64(saved.Size)), h.Name))
			return saved, nil
		}
		if saved != nil || errors.Is(err, snapshot.ErrPlace) {
			return saved, engine.Local(err)
		}
		if ctx.Err() != nil {
			return nil, err
		}
		failed = append(failed, engine.OnHost(h.Name, err))
	}
	if len(failed) == 0 {
		return nil, ErrNoMember
	}
	return nil, errors.Join(failed...)
}

// keepOutOfGit protects the directory of the cluster's backups if the snapshot is in it: a
// snapshot has every secret of the cluster.
func (c *Cluster) keepOutOfGit(snapshot string) error {
	for dir := filepath.Dir(snapshot); dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if filepath.Base(dir) == workstation.BackupsName(c.Run.Cluster) {
			return pki.KeepOutOfGit(dir)
		}
	}
	return nil
}

// sources returns the hosts of the voting members that answer and have a leader, the leader's
// at the end.
func (c *Cluster) sources(ctx context.Context) []*engine.Host {
	var mu sync.Mutex
	var followers, leader []*engine.Host
	clusterOf, members := map[*engine.Host]uint64{}, map[uint64]int{}
	var wg sync.WaitGroup
	for _, h := range c.Hosts {
		if h.Remote == nil {
			continue
		}
		wg.Go(func() {
			s, err := c.Status(ctx, h)
			mu.Lock()
			defer mu.Unlock()
			switch {
			case err != nil || s.IsLearner || s.Leader == 0:
				c.Log.Debug("not asked for a snapshot", "host", h.Name, "error", err)
				return
			case s.Leader == s.Header.MemberId:
				leader = append(leader, h)
			default:
				followers = append(followers, h)
			}
			clusterOf[h] = s.Header.ClusterId
			members[s.Header.ClusterId]++
		})
	}
	wg.Wait()
	slices.SortFunc(followers, func(a, b *engine.Host) int { return slices.Index(c.Hosts, a) - slices.Index(c.Hosts, b) })
	return slices.DeleteFunc(append(followers, leader...), func(h *engine.Host) bool {
		// A member that was restored by hand would send the snapshot of another cluster.
		return members[clusterOf[h]] < slices.Max(slices.Collect(maps.Values(members)))
	})
}

func (c *Cluster) saveFrom(ctx context.Context, h *engine.Host, place snapshot.Place) (*snapshot.Saved, error) {
	config, err := etcdclient.TLS(c.CA, c.Client)
	if err != nil {
		return nil, err
	}
	client, release, err := connpool.Through(h.Remote).ClientAsRoot(c.RootPassword, h.Serving.ClientURL, config)
	if err != nil {
		return nil, err
	}
	place.Progress = h.Progress("snapshot")
	saved, err := place.Save(ctx, client.Client, snapshot.Origin{Cluster: c.Run.Cluster.Name, Member: h.Name})
	release(err)
	return saved, err
}
