package adoption

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/coreos/go-semver/semver"

	"muster/provision/engine"
	"muster/provision/found"
	"muster/provision/internal/seal"
	"muster/provision/observed"
	"muster/provision/plan"
	"muster/provision/preflight"
	"muster/provision/restore"
)

// oldestReadable is the oldest etcd whose snapshots, flags and members are
// understood.
var oldestReadable = semver.Version{Major: 3, Minor: 4}

const moveHint = "remove dataDir from the inventory, so that muster moves the data with a snapshot"

// checkCA makes sure that the hosts, and the workstation if it has a CA, trust the same CA:
// with two of them there are two clusters.
func (a *Adoption) checkCA(own []byte) error {
	first, whose := own, a.Cluster.PKI.Dir
	found := &preflight.Error{}
	for _, h := range a.Hosts {
		old := a.olds[h.Name]
		if old == nil {
			continue
		}
		if len(first) == 0 {
			first, whose = old.CACert, h.Name
		}
		if !sharesCA(first, old.CACert) {
			found.Add(h.Name, fmt.Sprintf("etcd on this host trusts a different CA than %s, so they belong to different clusters", whose), "adopt each cluster with its own inventory and pki.dir")
		}
	}
	return found.OrNil()
}

func sharesCA(a, b []byte) bool {
	x, err := observed.Fingerprints(a)
	if err != nil {
		return false
	}
	y, err := observed.Fingerprints(b)
	return err == nil && slices.ContainsFunc(x, func(sum string) bool { return slices.Contains(y, sum) })
}

// Preflight is Examine that also prepares the programs.
func (a *Adoption) Preflight(ctx context.Context) error {
	if err := a.Examine(ctx); err != nil {
		return err
	}
	return a.FindPrograms(ctx)
}

// Examine refuses to begin when the members cannot be taken over. It only reads.
func (a *Adoption) Examine(context.Context) error {
	closes := preflight.PortsExcept(func(s observed.Socket) bool { return strings.Contains(s.Process, "etcd") })
	problems, err := preflight.Examiner{Run: a.Run, Store: a.PKI}.Examine(a.Hosts,
		preflight.Returning, preflight.Privilege, preflight.Machine, preflight.Kubelet, preflight.Clock,
		preflight.AsRoot(a.checkHost(preflight.Space, closes, preflight.Record, preflight.StoreKeys, a.checkData, a.checkIdentity)),
	)
	if err != nil {
		return err
	}
	if len(problems.Problems) == 0 {
		a.checkMembers(problems)
	}
	return a.Refuse(problems)
}

// checkHost makes checks on hosts that have an etcd, or a record of one.
func (a *Adoption) checkHost(checks ...preflight.Check) preflight.Check {
	return func(e *preflight.Exam) error {
		moved := func(h *engine.Host) bool { return h.Facts.Adoption.Done && !h.Facts.Adoption.InPlace }
		if e.Facts.Adoption == (observed.Adoption{}) && slices.ContainsFunc(a.Hosts, moved) {
			e.Problem("the cluster was taken over without this host", "run muster apply, which adds hosts to the cluster")
			return nil
		}
		if a.olds[e.Name] == nil && e.Facts.Adoption == (observed.Adoption{}) {
			e.Problem(found.ErrNothing.Error(), "remove the host from the inventory")
			return nil
		}
		return preflight.AsRoot(checks...)(e)
	}
}

// checkData examines whether the new member can use or receive the data.
func (a *Adoption) checkData(e *preflight.Exam) error {
	old, dir, first := a.olds[e.Name], e.Want.Member.DataDir, a.Hosts[0]
	if a.inPlace(e.Host) != a.inPlace(first) {
		e.Problem(fmt.Sprintf("this host and %s do not agree: one keeps its data directory, and the other moves its data", first.Name), "set the same dataDir for all hosts")
	}
	if !a.inPlace(e.Host) {
		if old == nil || old.DataDir() != dir {
			_, _ = preflight.Mounted(e), preflight.OwnData(e)
		}
		need := restore.Room(a.Roster.Views[e.Name].DBSize)
		if free, known := e.Facts.Free["data"]; known && free < need {
			e.Problem(fmt.Sprintf("%d MiB are free for %s, but moving the data needs %d MiB in addition to the old data", free>>20, dir, need>>20), "free disk space")
		}
		return nil
	}
	switch {
	case e.Facts.Data == observed.DataLink:
		e.Problem(dir+" is a symbolic link", moveHint)
	case e.Server.Binary == "":
		e.Problem("musterd cannot use the data of etcd in "+dir, moveHint+", or set server.binary to an etcd program")
	case old == nil || e.Facts.Adoption.Done:
	case !old.HasData:
		e.Problem(dir+" does not contain the data of a member", "set dataDir to the data directory of the etcd on this host")
	case old.Flags["wal-dir"] != "":
		e.Problem("the member has its WAL in a separate directory, "+old.Flags["wal-dir"], moveHint)
	case !old.OnePeerCA:
		e.Problem("the members use different CAs for clients and for peers", moveHint)
	}
	return nil
}

// checkIdentity examines whether the host's member is the one of the inventory and belongs to the
// cluster.
func (a *Adoption) checkIdentity(e *preflight.Exam) error {
	old, now, want := a.olds[e.Name], a.Roster, e.Want.Member
	if old != nil && (old.PeerURL() != want.PeerURL || old.ClientURL() != want.ClientURL) {
		e.Problem(fmt.Sprintf("etcd on this host uses %s and %s, but the inventory says %s and %s", old.ClientURL(), old.PeerURL(), want.ClientURL, want.PeerURL),
			fmt.Sprintf("set internalAddress: %s and server: {clientPort: %d, peerPort: %d}", old.Address(), old.ClientPort(), old.PeerPort()))
		return nil
	}
	if v, ok := now.Views[e.Name]; ok {
		if v.ClusterID != now.ClusterID && now.ClusterID != 0 {
			e.Problem(fmt.Sprintf("etcd on this host is a member of cluster %x, but the others are members of cluster %x", v.ClusterID, now.ClusterID), "adopt each cluster with its own inventory")
			return nil
		}
		if version, err := semver.NewVersion(v.Version); err != nil || version.LessThan(oldestReadable) {
			e.Problem(fmt.Sprintf("etcd on this host has version %s, but %s or newer is needed", v.Version, oldestReadable.String()), "upgrade it first with the tool that installed it")
		}
		for _, alarm := range v.Errors {
			if strings.Contains(alarm, "alarm:") && !seal.Is(alarm) {
				e.Problem(fmt.Sprintf("etcd on this host has an active alarm (%s)", strings.TrimSpace(alarm)), "fix the cause and run etcdctl alarm disarm first")
			}
		}
	}
	isListed := slices.ContainsFunc(now.Members, func(l plan.Listed) bool { return slices.Contains(l.PeerURLs, want.PeerURL) })
	if len(now.Members) > 0 && !isListed {
		e.Problem(fmt.Sprintf("the cluster has no member at %s: the member on this host was removed, or belongs to another cluster", want.PeerURL), "remove the host from the inventory")
	}
	return nil
}

// checkMembers examines the cluster as a whole.
func (a *Adoption) checkMembers(problems *preflight.Error) {
	members, cluster := a.Roster.Members, a.Cluster.Name
	alive := 0
	for _, l := range members {
		if !slices.ContainsFunc(a.Hosts, func(h *engine.Host) bool { return slices.Contains(l.PeerURLs, h.Want.Member.PeerURL) }) {
			problems.Add(l.Name, fmt.Sprintf("is a member of the cluster, at %s, but not in the inventory", strings.Join(l.PeerURLs, ",")), "add it to the inventory, or remove the member first")
		}
		if l.Learner {
			problems.Add(cmp.Or(l.Name, strings.Join(l.PeerURLs, ",")), "is a learner", "promote or remove it first")
		}
		if l.Alive {
			alive++
		}
	}
	if a.begun() {
		return
	}
	if alive <= len(members)/2 {
		problems.Add(cluster, fmt.Sprintf("only %d of %d members answer and have a leader, which is not a majority, so the cluster cannot be taken over", alive, max(len(members), len(a.Hosts))), "start etcd on the other hosts first")
	}
	key, err := a.PKI.HasKey()
	switch {
	case err != nil:
		problems.Add(cluster, err.Error(), "")
	case key || len(a.CAKey) > 0 || a.Cluster.PKI.External:
	case !slices.ContainsFunc(a.Hosts, func(h *engine.Host) bool { return a.olds[h.Name] != nil && a.olds[h.Name].CAKey != "" }):
		problems.Add(cluster, "the CA key is on no host, and muster needs it to create certificates that the other members and the clients trust", "pass the file with --ca-key")
	}
}
