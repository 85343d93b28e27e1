package collector

import (
	"path/filepath"
	"slices"
	"strings"

	"muster/provision/internal/diagnosis"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/phase"
	"muster/provision/inventory"
	"muster/templates/shellword"
)

// Phase returns the unfinished operation of the hosts whose facts are known.
func (s Target) Phase() phase.State {
	sorted := func(members string) []string { return slices.Sorted(strings.SplitSeq(members, ",")) }
	wanted := sorted(desired.Founding(s.Cluster).InitialCluster)
	var hosts []phase.Host
	for _, h := range s.Hosts {
		if h.Remote == nil || h.Facts.Kernel == "" {
			continue
		}
		members := h.Facts.Restoring.Members
		differ := members != "" && !slices.Equal(sorted(members), wanted)
		hosts = append(hosts, phase.Host{Facts: h.Facts, OtherEtcd: runsOtherEtcd(&h), OtherMembers: differ})
	}
	return phase.Of(hosts)
}

// noteUnfinished adds the unfinished operation to the facts of a host that has a part of it.
func (c *reader) noteUnfinished(h *Host, state phase.State, to *diagnosis.Facts) {
	command := diagnosis.Command{Verb: diagnosis.Adopt}
	switch {
	case state.Record.Aborting:
		command = diagnosis.AbortRestore
	case state.Operation == phase.Restore:
		command.Verb = diagnosis.Restore
	case state.Operation == phase.Return, state.Phase == phase.Disrupted:
		command.Args = "--undo"
	}
	f := h.Facts
	to.Unfinished = diagnosis.Unfinished{Bytes: f.WorkingBytes, InPlace: f.Adoption.InPlace, Returns: f.Adoption.ReturnMembers != ""}
	to.Unfinished.CanAbort, to.Unfinished.Source, to.Unfinished.Leaving = state.CanAbort, state.Record.File, f.Record.Leaving
	to.Unfinished.OtherServer = f.WorkingBytes > 0 && c.wantsOtherServer(h)
	to.Unfinished.NoHistory = state.HasNoHistory(f)
	to.Unfinished.OldServed = state.CanAbort && state.Record.Served
	recorded := f.Restoring != (actual.Restoring{})
	if state.Operation != phase.Restore {
		recorded = f.Adoption != (actual.Adoption{})
	}
	switch {
	case state.IsOutdated(f):
		to.Unfinished.Outdated, to.Unfinished.Lost = true, state.IsLost(f)
	case recorded && state.Blocks():
		to.Interrupted = command
	case recorded && state.Phase == phase.Switched:
		to.Unfinished.Finish = command
		if to.Start != "" && f.Guard.Refuses && state.StageOf(f) == phase.Staged { // the guard is that of the replaced member
			to.Start = shellword.Join("rm -f " + h.Want.Paths.Guard + " && " + to.Start)
		}
	}
}

// wantsOtherServer goes by the name of the program in the inventory, because status does not read it.
func (c *reader) wantsOtherServer(h *Host) bool {
	at := slices.IndexFunc(c.cluster.Hosts, func(listed inventory.Host) bool { return listed.Name == h.Name })
	if at < 0 {
		return false
	}
	binary := c.cluster.Hosts[at].Server.Binary
	if h.Facts.EtcdData {
		return binary == "" && h.Facts.Record.ClusterID != ""
	}
	return h.Facts.MemberFile != "" && strings.HasPrefix(filepath.Base(binary), "etcd")
}
