package backups

import (
	"net/url"
	"slices"
	"strings"

	"muster/provision/archive"
	"muster/provision/inventory"
)

// HistoryTitle names the history of a span for people. A backup has the addresses of its cluster,
// but not the name, so only a cluster on the hosts of the inventory is called by its name.
func HistoryTitle(cluster *inventory.Cluster, s archive.Span) string {
	title := "timeline " + archive.ShortID(s.Name())
	var addresses []string
	for endpoint := range strings.SplitSeq(s.Endpoints, ",") {
		if slices.ContainsFunc(cluster.Hosts, func(h inventory.Host) bool { return h.ClientURL() == endpoint }) {
			return title + " of " + cluster.Name
		}
		if u, err := url.Parse(endpoint); err == nil && u.Host != "" {
			addresses = append(addresses, u.Host)
		}
	}
	if len(addresses) == 0 {
		return title + " of cluster " + s.Cluster
	}
	return title + " of the cluster at " + strings.Join(addresses, ",")
}
