package diagnosis

import (
	"fmt"
	"path"
	"slices"

	"muster/templates/shellword"
)

// Guard is the link that keeps a musterd from starting, because its former data is gone.
type Guard struct {
	// Owner is the account of the member, USER:GROUP.
	Link, Owner string
	// EtcdData reports that etcdutl has put a member in the place of that data.
	EtcdData bool
}

// servesRecorded reports whether the member serves the cluster that muster has installed.
func (h host) servesRecorded() bool {
	return h.Serves() && h.AnsweredCluster() == h.recordedCluster()
}

// restoredByHand reports members to which a person has given other data. Every repair would take
// that data away again, so only this person can choose.
func restoredByHand(c *cluster) (found Findings) {
	if len(interrupted(c)) > 0 {
		return nil
	}
	gone := !slices.ContainsFunc(c.hosts, host.servesRecorded)
	for _, h := range only(c.examined, func(h examinedHost) bool { return h.ClusterID != "" }) {
		file, _ := h.memberFile() // a damaged one shows no restore
		restored := file.Snapshot != "" && file.Name == h.Name && file.Cluster != h.ClusterID && !c.replaced(file.Cluster)
		if h.OtherDataDir() != "" || gone && (restored && h.Serves() || h.Guard.EtcdData) {
			found = append(found, byHand(h, gone))
		}
	}
	return found
}

// byHand describes such a member. gone reports that no member serves the earlier cluster.
func byHand(h examinedHost, gone bool) Finding {
	f := Finding{Where: h.Name, Code: RestoredByHand, Blocks: true, What: "the data in " + h.DataDir + " was restored by hand"}
	dir, file, back := h.DataDir, "", ""
	if settings, ok := h.Settings.Get(); ok && settings.DataDir != "" {
		dir, file = settings.DataDir, settings.DataDirFile
		f.What = fmt.Sprintf("%s was changed, so that the member uses the data in %s instead of %s", file, dir, h.DataDir)
		back = "; to return to the earlier data, undo the change of that file and restart the member"
	}
	switch {
	case h.servesRecorded():
		f.Needs, f.Next = Inventory, apply
		f.Remedy, back = fmt.Sprintf("move %s away if it exists, write dataDir: %s for this host in the inventory, and %s", h.DataDir, dir, apply.run()), ""
	case h.Serves():
		f.Next = Command{Recover, "--from " + h.Name}
		f.Remedy = f.Next.run() + " to make that data, with all later writes, the data of the cluster"
		if path.Ext(file) == ".conf" { // a drop-in would outlast the recovery
			f.Next = onHost(h.Name, shellword.Join("rm", file))
			f.Remedy = f.Next.run() + " while the member runs, and then " + f.Remedy
		}
		if !gone {
			f.Needs, f.What = Choice, f.What+"; other members still serve the earlier data"
		}
	case h.Guard.Link != "":
		f.Next = onHost(h.Name, shellword.Quote(shellword.Join("chown", "-R", h.Guard.Owner, dir)+" && "+shellword.Join("rm", h.Guard.Link)))
		f.What, f.Remedy = f.What+", and the member waits for its earlier data", f.Next.run()+" to let it start"
	default:
		f.Needs, f.Next = Inspection, Command{Logs, h.Name}
		f.Remedy = f.Next.run() + " to see why it does not serve"
	}
	f.Remedy += back
	return f
}
