package restore

import (
	"context"
	"errors"
	"fmt"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/pki"
	"muster/provision/base/plural"
	"muster/provision/hint"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/datasource"
	"muster/provision/internal/step/install"
	"muster/provision/internal/step/membership"
	"muster/provision/internal/step/preflight"
)

// validation checks the hosts before a restore, and their keys after it.
type validation struct {
	*engine.Run
	pki      *pki.Store
	programs install.Programs
	members  *membership.Cluster
	observer *converge.Observer
	servers  *converge.Servers
	checks   *converge.Checks
	tools    *datasource.Reader
	snapshot *Snapshot
	plan     *restorePlan
	evidence *evidence
}

// storedCopies is the number of copies of a snapshot that are on a host at most: the snapshot, and the
// store that is created from it, which needs more while it is created.
const storedCopies = 3

// Room returns the free space in bytes that data from a snapshot of a size needs.
func Room(size int64) int64 { return storedCopies*size + preflight.DataMinimum }

// preflight refuses to begin when the restore cannot succeed. Existing data is moved aside if it
// belongs to this cluster.
func (s *validation) preflight(ctx context.Context) error {
	if err := preflight.Outdated(s.Run, s.pki); err != nil {
		return err
	}
	if err := s.checks.CheckHosts(s.evidence.read(ctx)); err != nil {
		return err
	}
	found, err := preflight.Examiner{Run: s.Run, Store: s.pki}.Examine(s.Hosts,
		preflight.Privilege, preflight.Machine, preflight.Name, preflight.Pod, preflight.Space, preflight.Clock, s.checkRoom,
		preflight.AsRoot(preflight.Ports(nil)),
	)
	if err != nil {
		return err
	}
	if err := s.checks.Refuse(found); err != nil {
		return err
	}
	if err := s.servers.FindPrograms(ctx); err != nil {
		return err
	}
	data := converge.NewData{Hosts: s.plan.due(), Builds: s.plan.course().Builds, Size: s.snapshot.Contents.Size, InUse: s.inUse}
	if err := s.servers.CheckOutcome(ctx, data); err != nil {
		return err
	}
	return preflight.Paths{Run: s.Run, Programs: s.programs, Members: s.Hosts, IsNew: func(*engine.Host) bool { return true }}.Check(ctx)
}

func (s *validation) checkRoom(e *preflight.Exam) error {
	if s.plan.getsData(e.Host) {
		datasource.CheckRoom(e, "restoring the snapshot", Room(s.snapshot.Contents.Size))
	}
	return nil
}

// compareKeys proves that every member has, at the snapshot's revision, as many keys
// as the snapshot. Clients may write already.
func (s *validation) compareKeys(ctx context.Context) error {
	if s.snapshot.readable() == "" {
		s.Report(engine.Note, "compare", "", "the keys are not counted, because the snapshot is gone")
		return nil
	}
	c, err := s.members.NewClients()
	if err != nil {
		return err
	}
	defer c.Close()
	for _, h := range s.Hosts {
		var got *clientv3.GetResponse
		err := c.Until(ctx, "count the keys of "+h.Name, func(ctx context.Context) error {
			client, err := c.ClientOf(h)
			if err != nil {
				return err
			}
			got, err = client.Get(ctx, "\x00", clientv3.WithFromKey(), clientv3.WithCountOnly(), clientv3.WithSerializable(),
				clientv3.WithRev(s.snapshot.Contents.Revision))
			if errors.Is(err, rpctypes.ErrCompacted) { // by a client, since
				got, err = nil, nil
			}
			return err
		})
		if err != nil {
			return engine.OnHost(h.Name, err)
		}
		if got != nil && got.Count != int64(s.snapshot.Contents.Keys) {
			return engine.OnHost(h.Name, hint.Add(fmt.Errorf("%s has %s at revision %d, but the snapshot has %d",
				h.Name, plural.Of(got.Count, "key"), s.snapshot.Contents.Revision, s.snapshot.Contents.Keys),
				"the data from before the restore is still on the hosts; use another snapshot"))
		}
	}
	return nil
}
