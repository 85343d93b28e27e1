package report

import "strings"

// ClusterVariable gives musterd the name of its cluster, for the continuous backup. It is no flag, because earlier
// releases would refuse that.
const ClusterVariable = "MUSTERD_CLUSTER_NAME"

// Writer identifies a cluster that writes backups: by its name in muster's inventory, and its --initial-cluster-token.
type Writer struct{ Name, Token string }

// Owner returns the name of the cluster that has written a backup, as w sees it; "" if that is unknown. A backup of
// release 0.10.0 has only the token, which has the name unless the inventory has chosen it or the cluster is stacked.
func (w Writer) Owner(of Writer) string {
	name, named := strings.CutPrefix(of.Token, "etcd-cluster-")
	switch {
	case of.Name != "":
		return of.Name
	case !named:
		return ""
	case of.Token == w.Token:
		return w.Name
	}
	return name
}
