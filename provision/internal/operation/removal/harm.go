package removal

import (
	"cmp"
	"context"
	"slices"

	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
)

// ForeseeReset notes that a cluster with members on other hosts would lose its quorum.
func (r *Removal) ForeseeReset() error {
	o := r.outlook(nil)
	leavers := diagnosis.Leavers{Others: o.Others, Working: o.Working}
	for _, h := range r.Hosts {
		if l, listed := r.observer.Roster.Members.Find(h.Want.Member); listed && !l.Learner {
			leavers.Voters = append(leavers.Voters, h.Name)
		}
	}
	if len(r.observer.Roster.Members) == 0 && !r.copy.Is && !r.Outlived() {
		// A stopped member is part of no quorum, but without its data the others may never get one again.
		erases := r.Data && slices.ContainsFunc(r.Hosts, hasData)
		switch known := collector.Remembered(r.Cluster); {
		case known.OrZero().Listed > 0 && known.OrZero().Unlisted > 0 && (o.Silent || erases):
			leavers.Unknown = "no member sends the member list, and this workstation remembers further members"
		case !known.Present() && o.Silent && r.wasVerified():
			leavers.Unknown = "the members run, but none sends the member list"
		}
	}
	return r.risks.Foresee(diagnosis.Allow(diagnosis.Operation{Action: diagnosis.Uninstall, Leavers: leavers}, diagnosis.Evidence{}))
}

func (r *Removal) wasVerified() bool {
	return slices.ContainsFunc(r.Hosts, func(h *engine.Host) bool { return h.Facts.Record.ClusterID != "" })
}

// AnnounceRemove shows the harm of deleting the data of a member that has writes of its own.
func (r *Removal) AnnounceRemove(context.Context) error {
	f, differs := r.observer.Findings.With(diagnosis.HistoryDiffers, diagnosis.Split).About(r.Host)
	if !r.Data || !differs {
		return r.risks.Announce()
	}
	erase := diagnosis.Operation{Action: diagnosis.Erase, Unsaved: r.Host + ": " + f.What, Instead: "omit --data, which keeps it on the host"}
	return cmp.Or(r.risks.Foresee(diagnosis.Allow(erase, diagnosis.Evidence{})), r.risks.Announce())
}

// HasStoredData reports whether a host has data on its disk, also if an operation has moved it aside.
func HasStoredData(h *engine.Host) bool {
	return h.Facts.Data == actual.DataFilled || len(h.Facts.Aside) > 0
}

// MayHaveOnlyCopy reports whether the hosts may have writes that are nowhere else.
func (r *Removal) MayHaveOnlyCopy() bool {
	inMemory := slices.ContainsFunc(r.Hosts, func(h *engine.Host) bool { return h.Facts.MemberRuns() && h.Facts.Record.ClusterID != "" })
	// A restore on other hosts may lack writes that these have. A move keeps the ID, and every write.
	known := collector.ReadLedger(r.Cluster).OrZero().ClusterID
	sameCluster := !slices.ContainsFunc(r.Hosts, func(h *engine.Host) bool { return HasStoredData(h) && h.Facts.Record.ClusterID != known })
	elsewhere := r.outlivedByQuorum() || r.hasMoved() && sameCluster
	return !r.isDrill && !elsewhere && (inMemory || slices.ContainsFunc(r.Hosts, HasStoredData))
}

// lacksOwnWrites reports whether no client has written a key since the restore. It is false if that is unknown.
// The revision does not tell: muster's own test key raises it, and so do the leases of the backup when they expire.
func (r *Removal) lacksOwnWrites(ctx context.Context) bool {
	serving := r.Only(func(h *engine.Host) bool { return r.observer.Roster.Views[h.Name].Leader != 0 })
	c, err := r.members.NewClients()
	if len(serving) == 0 || err != nil {
		return false
	}
	defer c.Close()
	client, err := c.ClientOf(serving[0])
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, r.members.Ready.Timeout)
	defer cancel()
	written, err := client.Get(ctx, "\x00", clientv3.WithFromKey(), clientv3.WithKeysOnly(), clientv3.WithLimit(1),
		clientv3.WithMinModRev(serving[0].Facts.Record.Began+1))
	return err == nil && len(written.Kvs) == 0
}

// outlivedByQuorum reports whether a quorum works on other hosts, or has removed these members.
func (r *Removal) outlivedByQuorum() bool {
	o := r.outlook(nil)
	goesOn := o.Working > (o.Voters+o.Others)/2
	haveLeft := len(r.voters) == 0 && r.Outlived()
	return goesOn || haveLeft
}

// hasMoved asks the state file: an etcd does not record its removal, and no member learns of a restore on other hosts.
func (r *Removal) hasMoved() bool {
	known := collector.Remembered(r.Cluster).OrZero()
	return known.Listed == 0 && known.Unlisted > 0 && !r.outlook(nil).Serves
}
