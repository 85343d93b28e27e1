package question

import (
	"fmt"
	"strings"
	"time"

	"muster/provision"
	"muster/provision/inventory"
)

// Restore is the form of a full restore. age follows the time of the snapshot, and margin is the default of --bump-revision.
func Restore(c *inventory.Cluster, l provision.Loss, age string, margin int64) Form {
	f := rebuild(c, fmt.Sprintf("Restore all of %s to revision %d", c.Name, l.Snapshot.Revision))
	if !l.Source.Time.IsZero() {
		f.Title += " of " + l.Source.Time.Local().Format(time.DateTime) + age
	}
	if from := l.Origin.Cluster; from != "" && from != c.Name {
		f.Title += ", from cluster " + from
	}
	if l.Drill {
		f.Title, f.Name = strings.Replace(f.Title, "all of", "the copy of", 1), ""
	}
	f.Lost = []string{"all writes since the snapshot; their number is unknown, because no member answers"}
	f.Undo = "the old data stays on the hosts; muster saves it if it can be read"
	if now := l.Current; now != nil {
		f.Lost[0] = "only what clients write from now on"
		if extent := l.Extent(); extent != "" {
			f.Lost[0] = fmt.Sprintf("%s (%s -> %d)", extent, count(int(now.Keys), "key"), l.Snapshot.Keys)
		}
		f.Undo = "muster saves the present state, and prints the rollback"
		f.Details = fmt.Sprintf("cluster %s (%s) is at revision %d\n", c.Name, now.ClusterID, now.Revision)
		if l.PauseSeconds > 0 {
			f.Pause = fmt.Sprintf("about %.0f s", l.PauseSeconds) + untilControlPlane(c)
		}
		if l.Begins > l.Snapshot.Revision && l.Begins <= now.Revision {
			f.Notes = append(f.Notes, fmt.Sprintf("clients have already seen revision %d, at which the cluster would start: "+
				"pass --bump-revision %d, or restart all clients", l.Begins, now.Revision-l.Snapshot.Revision+margin))
		}
	}
	if n := l.Newer; n != nil {
		command := "muster recover"
		if n.Outvoted {
			command += " --from " + n.Host
		}
		f.Lost = append(f.Lost, fmt.Sprintf("the NEWER DATA on %s: %s keeps it", n.Host, command))
	}
	for _, text := range l.Further {
		if text == l.OfCurrent {
			f.Details += text + "\n"
		} else {
			f.Lost = append(f.Lost, text)
		}
	}
	for _, at := range l.Aside {
		f.Details += fmt.Sprintf("%s: %s will be renamed and kept\n", at.Host, at.Dir)
	}
	return f
}

// Recover is the form of a recovery.
func Recover(c *inventory.Cluster, found provision.RecoveryChoice) Form {
	source := found.Copies[0]
	f := rebuild(c, fmt.Sprintf("Rebuild %s from the data on %s", c.Name, source.Host))
	if source.Time != nil {
		f.Title += ", last written " + source.Time.Local().Format(time.DateTime)
	}
	f.Undo = "none once the new cluster serves; the old data stays on the hosts"
	switch {
	case found.Complete:
		f.Lost = []string{"no acknowledged write, unless a disk was rolled back"}
	case len(found.Copies) < source.Voters, source.Voters == 0 && len(found.Without) > 0: // a running member's copy has no voters
		f.Lost = []string{"the writes that only the lost members had"}
	default:
		f.Lost = []string{"the writes that the copy on " + source.Host + " lacks"}
	}
	for _, one := range found.Copies {
		f.Details += copyText(one)
		if one.Differs || one.Cluster != source.Cluster {
			f.Lost = append(f.Lost, "the writes on "+one.Host+", which has another timeline")
		}
	}
	for _, name := range found.Without {
		f.Details += name + ": no data\n"
	}
	f.Lost = append(f.Lost, found.Doubts...)
	if s := found.Backup; s != nil {
		f.Lost = append(f.Lost, fmt.Sprintf("the NEWER WRITES in the continuous backup, up to %s: muster restore --history %s keeps them",
			s.To.Local().Format(time.DateTime), s.Name()))
	}
	var former []string
	for _, m := range found.LeftBehind {
		former = append(former, m.ClientURL)
	}
	if len(former) > 0 {
		f.Notes = append(f.Notes, "these former members must stay off: "+strings.Join(former, ", "))
	}
	return f
}

func copyText(c provision.RecoveryCopy) string {
	text := fmt.Sprintf("%s: term %d, index %d", c.Host, c.Term, c.Index)
	if c.Time != nil {
		text += ", last write " + c.Time.Local().Format(time.DateTime)
	}
	if c.Revision > 0 {
		text += fmt.Sprintf(", revision %d", c.Revision)
	}
	return text + "\n"
}

// untilControlPlane ends the pause of a cluster that is created again.
func untilControlPlane(c *inventory.Cluster) string {
	if apiServersOf(c) == 0 {
		return ""
	}
	return "; for Kubernetes, until a kube-apiserver has restarted"
}

// rebuild has what a restore and a recovery share.
func rebuild(c *inventory.Cluster, title string) Form {
	f := Form{Title: title, Hosts: c.Hosts, Pause: "until the new cluster runs" + untilControlPlane(c), After: allWork(c), Name: c.Name}
	if machines := controlPlaneOn(c); machines != "" {
		f.Notes = []string{"its control plane restarts on " + machines}
	}
	return f
}

// CopyOrReplacement is the form of a restore on other hosts that cannot see the original.
func CopyOrReplacement(c *inventory.Cluster, cause string) Form {
	return Form{
		Title: "Restore " + c.Name + ": " + cause, Hosts: c.Hosts,
		Instead: "a copy, as for a drill, is a separate cluster, and leaves the original alone",
	}
}
