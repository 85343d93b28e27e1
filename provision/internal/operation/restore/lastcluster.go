package restore

import (
	"net/url"
	"slices"
	"strings"

	"muster/provision/archive"
	"muster/provision/internal/catalog"
	"muster/provision/internal/collector"
	"muster/provision/internal/engine"
)

// findLast determines the cluster that the restore replaces. If all hosts are new, the ledger may be lost
// or outdated, too. The continuous backup then says which cluster that was, and where it ran.
func (s *replaced) findLast(seen *collector.Result) {
	if s.copy.Is {
		return
	}
	for _, h := range s.Hosts {
		if id := h.Facts.Record.ClusterID; id != "" && !seen.OwnLedger().Ended(id) {
			s.last = id
			return
		}
	}
	span, found := lastWindow(seen.Catalog(), s.snapshot.Source)
	if !found || seen.OwnLedger().Ended(span.Cluster) || !s.owns(span, seen) {
		return
	}
	s.last = span.Cluster
	past := s.past
	past.addClusters(span.Cluster)
	for endpoint := range strings.SplitSeq(span.Endpoints, ",") {
		at, err := url.Parse(endpoint)
		if err != nil || at.Host == "" {
			continue
		}
		m := Member{ClusterID: span.Cluster, Name: at.Hostname(), ClientURL: endpoint} // the backup has no names
		if same := s.Only(func(h *engine.Host) bool { return h.Want.Member.ClientURL == endpoint }); len(same) > 0 {
			m.Name = same[0].Name
		}
		// An outdated ledger has this machine in an earlier cluster, under which status would not find it.
		if known := slices.IndexFunc(past.Members, func(other Member) bool { return other.ClientURL == endpoint }); known >= 0 {
			past.Members[known].ClusterID = span.Cluster
		}
		past.addMember(m)
	}
}

// lastWindow returns the end of the timeline of a source, or of the one that has replaced it.
func lastWindow(all catalog.Catalog, source Source) (last archive.Span, found bool) {
	if source.History == "" && source.ClusterID == "" { // a snapshot without its manifest
		if all = all.Ends(); len(all.Entries) > 1 {
			return last, false
		}
	} else {
		all = all.Descendants(func(e catalog.Entry) bool {
			return e.Timeline == source.History || source.History == "" && e.Cluster == source.ClusterID
		})
	}
	if len(all.Entries) == 0 {
		return last, false
	}
	return all.Entries[len(all.Entries)-1].Window, true
}

// owns reports whether the cluster of the inventory has written a span. A drill under another name reads the
// backup of its original, whose machines must stay on.
func (s *replaced) owns(span archive.Span, seen *collector.Result) bool {
	const withoutFlag = "etcd-cluster" // the token of a static pod that has joined
	if span.Token == "" || span.Token == withoutFlag {
		return len(seen.Certificates.OrZero().CAs) > 0 // such a drill has its own certificate directory
	}
	return span.Token == s.Cluster.Token
}
