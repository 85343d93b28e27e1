package view

import (
	"fmt"
	"io"
	"net/url"
	"strings"

	"muster/cmd/muster/internal/ui/paste"
	"muster/provision"
	"muster/provision/inventory"
	"muster/provision/snapshot"
)

// RestoreResult is the last line of the JSON output of restore and recover.
type RestoreResult struct {
	Result
	Revision int64  `json:"revision"`
	Before   string `json:"before,omitempty"`
	NewCA    bool   `json:"newCA,omitempty"`
	provision.Moves
	ControlPlane provision.ControlPlane `json:"controlPlane"`
}

// NewRestoreResult returns the JSON form of the report of a restore or a recovery.
func NewRestoreResult(r *provision.RestoreReport) RestoreResult {
	return RestoreResult{
		Result: NewResult(r.Changes, r.Elapsed, r.Status), Revision: r.Revision, Before: r.Before, NewCA: r.NewCA, Moves: r.Moves,
		ControlPlane: r.ControlPlane,
	}
}

// PrintAftermath prints what is left for the operator to do after a restore or a recovery.
// selection has the flags that select the cluster.
func PrintAftermath(w io.Writer, cluster *inventory.Cluster, r *provision.RestoreReport, selection string) {
	text := movesText(r.Moves)
	if left := r.ControlPlane.Left; len(left) > 0 {
		text = strings.Join(left, "\n") + "\n" + text
	}
	if ready := r.ControlPlane.Ready; len(ready) > 0 {
		text = "restarted and ready: " + strings.Join(ready, ", ") + "\n" + text
	}
	if r.NewCA {
		text += "the CA is new: every client needs new certificate files from " + provision.ClientFilesFrom(cluster) + "\n"
	}
	if r.Before != "" {
		text += fmt.Sprintf("to return to the state before:\n  %s %s %s\n", paste.Invocation("muster"), RestoreCommand(r.Before, r.Copy),
			selection)
	}
	fmt.Fprint(w, "\n"+text)
}

// ClusterOrCopy names a cluster, or its copy, at the start of a result.
func ClusterOrCopy(cluster *inventory.Cluster, isCopy bool) string {
	if isCopy {
		return "the copy of cluster " + cluster.Name
	}
	return "cluster " + cluster.Name
}

// RestoreCommand returns the arguments of muster that restore a snapshot to the cluster, or to its copy.
func RestoreCommand(file string, isCopy bool) string {
	if isCopy {
		return snapshot.RestoreCommand(file) + " --copy"
	}
	return snapshot.RestoreCommand(file)
}

func movesText(m provision.Moves) string {
	var b strings.Builder
	if len(m.LeftBehind) > 0 {
		b.WriteString("the machines of these former members must stay off, or be erased; together they could serve the old data:\n")
	}
	for _, left := range m.LeftBehind {
		if at, err := url.Parse(left.ClientURL); err == nil && at.Hostname() == left.Name { // the backup has no names
			fmt.Fprintf(&b, "  %s\n", left.ClientURL)
		} else {
			fmt.Fprintf(&b, "  %s (formerly %s)\n", left.ClientURL, left.Name)
		}
	}
	if len(m.Gone) > 0 {
		fmt.Fprintf(&b, "every client that uses %s needs the new endpoints, also Prometheus (muster monitoring DIR) and a "+
			"kube-apiserver that muster has not changed (--etcd-servers):\n  %s\n", strings.Join(m.Gone, " or "), strings.Join(m.Endpoints, ","))
	}
	return b.String()
}
