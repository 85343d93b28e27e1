package adoption

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/coreos/go-semver/semver"

	"muster/provision/hint"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/phase"
	"muster/provision/internal/host/planning"
	"muster/provision/internal/operation/restore"
	"muster/provision/internal/step/datasource"
	"muster/provision/internal/step/kube"
	"muster/provision/internal/step/membership"
	"muster/provision/internal/step/oldetcd"
	"muster/provision/internal/step/preflight"
	"muster/templates/shellword"
)

// oldestReadable is the oldest etcd whose snapshots, flags and members are
// understood.
var oldestReadable = semver.Version{Major: 3, Minor: 4}

const moveHint = "remove dataDir from the inventory, so that muster moves the data with a snapshot"

// Preflight is Examine that also prepares the programs.
func (a *Adoption) Preflight(ctx context.Context) error {
	if err := a.Examine(ctx); err != nil {
		return err
	}
	if err := kube.CheckRequests(ctx, a.Run); err != nil {
		return err
	}
	return a.Servers.FindPrograms(ctx)
}

// Examine refuses to begin when the members cannot be taken over. It only reads.
func (a *Adoption) Examine(ctx context.Context) error {
	if a.earlier.Is(phase.Adoption, phase.Disrupted) {
		cause := errors.New("the interrupted adoption cannot be resumed: a host has lost its etcd since, or an undo has begun")
		return engine.Local(hint.Add(cause, "run muster adopt --undo; the old etcd then serves with all writes"))
	}
	for _, h := range a.oldCluster().withOld() {
		if closed := h.Facts.Restrictions.Data.Closed; closed != "" && !h.Unit().IsPod() && isWithin(a.olds[h.Name].DataDir(), closed) {
			a.olds[h.Name].closedDir = closed
			h.MarkDataOpened() // Prepare opens it
		}
	}
	closes := preflight.Ports(func(s actual.Socket) bool { return strings.Contains(s.Process, "etcd") })
	problems, err := preflight.Examiner{Run: a.Run, Store: a.PKI}.Examine(a.Hosts,
		preflight.Returning, preflight.Privilege, preflight.Machine, preflight.Kubelet, preflight.Clock,
		preflight.AsRoot(a.examination().checkHost(preflight.Space, closes, preflight.Record, preflight.StoreKeys, a.examination().checkOldData, a.examination().checkWayBack, a.examination().checkIdentity)),
	)
	if err != nil {
		return err
	}
	if len(problems.Problems) == 0 {
		a.examination().checkMembers(problems)
	}
	if len(problems.Problems) == 0 && !a.oldCluster().begun() {
		a.examination().checkKey(problems)
		a.examination().checkClient(problems)
	}
	if len(problems.Problems) == 0 && !a.oldCluster().begun() {
		if err := a.examination().checkHandover(ctx, problems); err != nil {
			return err
		}
	}
	if err := a.Checks.Refuse(problems); err != nil || a.oldCluster().begun() {
		return err
	}
	return a.Servers.CheckQuota(ctx, a.examination().newData())
}

// ReportNoEtcd reports a host that has no etcd to adopt. fix is for a host that muster has not installed.
func ReportNoEtcd(e *preflight.Exam, fix string) {
	if cluster := e.Facts.Record.Cluster; cluster != "" {
		e.Problem("muster has already installed its server on this host, for cluster "+cluster,
			"there is nothing to adopt; run muster status with the inventory of that cluster")
		return
	}
	e.Problem(oldetcd.ErrNothing.Error(), fix)
}

// checkHost makes checks on hosts that have an etcd, or a record of one.
func (a examination) checkHost(checks ...preflight.Check) preflight.Check {
	return func(e *preflight.Exam) error {
		moved := func(h *engine.Host) bool { return h.Facts.Adoption.Done && !h.Facts.Adoption.InPlace }
		if e.Facts.Adoption == (actual.Adoption{}) && slices.ContainsFunc(a.Hosts, moved) {
			switch {
			case !a.proved():
				e.Problem("the cluster was adopted without this host", "run muster apply, which adds hosts to the cluster")
			case e.Facts.Record.ClusterID == "":
				e.Problem("the cluster was adopted, and this host has no member", "run muster status, which names the repair")
			}
			return nil
		}
		if a.olds[e.Name] == nil && e.Facts.Adoption == (actual.Adoption{}) {
			ReportNoEtcd(e, "start its etcd, or remove the host from the inventory")
			return nil
		}
		return preflight.AsRoot(checks...)(e)
	}
}

// checkOldData examines whether the new member can use or receive the data.
func (a examination) checkOldData(e *preflight.Exam) error {
	old, dir, first := a.olds[e.Name], e.Want.Member.DataDir, a.Hosts[0]
	if a.oldCluster().inPlace(e.Host) != a.oldCluster().inPlace(first) {
		e.Problem(fmt.Sprintf("this host and %s do not agree: one keeps its data directory, and the other moves its data", first.Name), "set the same dataDir for all hosts")
	}
	if !a.oldCluster().inPlace(e.Host) {
		if old == nil || old.DataDir() != dir {
			_, _ = preflight.Mounted(e), preflight.OwnData(e)
		}
		if !e.Facts.Restoring.Moved && !e.Facts.Adoption.Done {
			datasource.CheckRoom(e, "moving the data", restore.Room(a.Observer.Roster.Views[e.Name].DBSize))
		}
		return nil
	}
	switch {
	case e.Facts.Data == actual.DataLink:
		e.Problem(dir+" is a symbolic link", moveHint)
	case e.Server.Binary == "":
		e.Problem("musterd cannot use the data of etcd in "+dir, moveHint+", or set server.binary to an etcd binary")
	case old == nil || e.Facts.Adoption.Done:
	case !old.HasData:
		e.Problem(dir+" does not contain the data of a member", "set dataDir to the data directory of the etcd on this host")
	case old.Flags["wal-dir"] != "":
		e.Problem("the member has its WAL in a separate directory, "+old.Flags["wal-dir"], moveHint)
	case a.whyNewCA() != "":
		e.Problem(a.whyNewCA(), moveHint)
	case len(a.Hosts) > 1 && old.Flags["peer-cert-allowed-cn"] != "":
		e.Problem("the other members would refuse the name in muster's peer certificate (peer-cert-allowed-cn)", moveHint)
	case !strings.HasPrefix(old.PeerURL(), "https:") || hostIn(old.ClientURL()) != cmp.Or(e.ClientAddress, old.Address()):
		e.Problem("the member cannot keep the URLs "+old.ClientURL()+" and "+old.PeerURL(), moveHint)
	case !old.OnePeerCA:
		e.Problem("the members use different CAs for clients and for peers", moveHint)
	}
	return nil
}

// checkIdentity examines whether the host's member is the one of the inventory and belongs to the
// cluster.
func (a examination) checkIdentity(e *preflight.Exam) error {
	old, now, want := a.olds[e.Name], a.Observer.Roster, e.Want.Member
	if old != nil && !e.Facts.Adoption.Done && !old.fits(e.Host, a.oldCluster().inPlace(e.Host)) {
		e.Problem(fmt.Sprintf("etcd on this host uses %s and %s, but the inventory says %s and %s", old.ClientURL(), old.PeerURL(), want.ClientURL, want.PeerURL),
			fmt.Sprintf("set %s and server: {clientPort: %d, peerPort: %d}", old.addressKeys(e.Host), old.ClientPort(), old.PeerPort()))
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
			if strings.Contains(alarm, "alarm:") && !membership.IsWriteBlock(alarm) {
				e.Problem(fmt.Sprintf("etcd on this host has an active alarm (%s)", strings.TrimSpace(alarm)), "fix the cause and run etcdctl alarm disarm first")
			}
		}
	}
	isListed := slices.ContainsFunc(now.Members, func(l planning.Listed) bool { return a.oldCluster().isMember(e.Host, l) })
	if len(now.Members) > 0 && !isListed {
		e.Problem(fmt.Sprintf("the cluster has no member at %s: the member on this host was removed, or belongs to another cluster", want.PeerURL), "remove the host from the inventory")
	}
	return nil
}

// checkMembers examines the cluster as a whole.
func (a examination) checkMembers(problems *preflight.Error) {
	for _, l := range a.Observer.Roster.Members {
		name := cmp.Or(l.Name, strings.Join(l.PeerURLs, ",")) // a member that has never started has no name
		if !slices.ContainsFunc(a.Hosts, func(h *engine.Host) bool { return a.oldCluster().isMember(h, l) }) {
			problems.Add(name, fmt.Sprintf("is a member of the cluster, at %s, but not in the inventory", strings.Join(l.PeerURLs, ",")),
				"add it to the inventory; if its machine is lost, first remove the member "+a.removal(l.ID))
		}
		if l.Learner {
			problems.Add(name, "is a learner", "promote or remove it first")
		}
	}
}

// removal says where and how the etcdctl of the old installation removes a member.
func (a examination) removal(id uint64) string {
	h, command := a.Hosts[0], []string{"etcdctl"}
	if old := a.olds[h.Name]; old != nil {
		command = append(command, "--endpoints", old.ClientURL())
		if len(old.serverCert) > 0 {
			command = append(command, "--cacert", cmp.Or(old.CA(), old.Flags["cert-file"]))
		}
		if len(old.client.Cert) > 0 {
			command = append(command, "--cert", old.clientFiles.Cert, "--key", old.clientFiles.Key)
		}
	}
	return fmt.Sprintf("as root on %s: %s member remove %x", h.Name, shellword.Join(command...), id)
}

// checkHandover examines whether the members give muster all their data.
func (a examination) checkHandover(ctx context.Context, problems *preflight.Error) error {
	seen, err := a.readHandover(ctx)
	a.rights = seen.Rights
	alive, members := len(a.oldCluster().answering()), max(len(a.Observer.Roster.Members), len(a.Hosts))
	if alive <= members/2 && !seen.Denied && !seen.WrongPassword {
		problems.Add(a.Cluster.Name, fmt.Sprintf("only %d of %d members answer and have a leader, which is not a majority, "+
			"so the cluster cannot be adopted", alive, members), "start etcd on the other hosts first")
	} else if refusal := seen.Refusal(); refusal != nil {
		problems.Add(a.Cluster.Name, refusal.Cause, refusal.Fix)
	}
	return err
}

// checkWayBack examines whether the old member could be started again.
func (a examination) checkWayBack(e *preflight.Exam) error {
	overwrites := func(name string) bool {
		return slices.ContainsFunc(e.Want.Files, func(f desired.File) bool { return f.Path == name })
	}
	switch old := a.olds[e.Name]; {
	case old == nil || a.oldCluster().begun():
	case old.on("force-new-cluster") && len(a.Hosts) > 1:
		e.Problem("etcd has force-new-cluster, so it would leave the cluster if muster had to start it again", "remove that setting from "+old.Source+", and restart this member")
	case a.whyNewCA() != "" && (overwrites(old.CA()) || overwrites(old.Flags["cert-file"])),
		len(a.Hosts) > 1 && old.Flags["peer-cert-allowed-cn"] != "" && overwrites(old.Flags["peer-cert-file"]):
		e.Problem("muster's static pod would overwrite certificates without which the old etcd cannot return", "pass the hosts with --topology external")
	}
	return nil
}
