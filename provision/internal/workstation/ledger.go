// Package workstation has what the workstation keeps of a cluster: the ledger, and the directories
// of the snapshots. The ledger outlives the hosts, so it can tell that a cluster existed, and which
// revisions clients may have seen. It may be lost or outdated: a command must work without it.
// The ID and the members of the cluster are also in the certificate directory, so every checkout knows them.
package workstation

import (
	"slices"
	"time"

	"muster/provision/internal/host/actual"
)

// Ledger is what is remembered of one cluster. IDs are hexadecimal.
type Ledger struct {
	// ClusterID is empty if no cluster was seen, or if it was deleted on purpose.
	ClusterID string `json:"clusterID,omitempty"`
	// History and Lineage are what a member of that cluster has last reported.
	History string `json:"history,omitempty"`
	Lineage string `json:"lineage,omitempty"`
	// Reached is the highest revision of that cluster, and Seen is when it last answered.
	Reached int64     `json:"reached,omitempty"`
	Seen    time.Time `json:"seen,omitzero"`
	// Members are those of that cluster when it was last verified.
	Members []Member `json:"members,omitempty"`
	// Since is when that cluster was first seen. Deleted is when the last one was deleted on purpose,
	// until another one is seen.
	Since   time.Time `json:"since,omitzero"`
	Deleted time.Time `json:"deleted,omitzero"`

	// Kubernetes is the one that the cluster holds. It ends with the cluster, so a restore starts without one.
	Kubernetes Kubernetes `json:"kubernetes,omitzero"`

	// Revision is the highest one of this cluster and of all that it has replaced.
	Revision int64 `json:"revision,omitempty"`
	// Replaced are the IDs of the clusters that were replaced or deleted, oldest first. A cluster
	// that was created again can have one of them.
	Replaced []string `json:"replaced,omitempty"`
	// LeftBehind are members of those clusters whose machines were not in the inventory then.
	LeftBehind []Member `json:"leftBehind,omitempty"`

	// Former are the client URLs of the latest members that have left. A kube-apiserver may still have them.
	Former []string `json:"former,omitempty"`

	// RenewalRun is when certs renew or heal has last left no certificate due.
	RenewalRun time.Time `json:"renewalRun,omitzero"`
	// Spares is the backup place of the original, in the ledger of a copy.
	Spares string `json:"spares,omitempty"`
}

// Kubernetes is what the hosts keep, too.
type Kubernetes = actual.Kubernetes

// Member is a member of a cluster, and where its clients reach it.
type Member struct {
	ClusterID string `json:"clusterID"`
	Name      string `json:"name"`
	ClientURL string `json:"clientURL"`
}

// Saw notes that a cluster has answered with a revision.
func (e *Ledger) Saw(clusterID string, revision int64, now time.Time) {
	if e.ClusterID != clusterID {
		e.End()
		e.Since = now.UTC().Truncate(time.Second)
	}
	e.ClusterID, e.Seen = clusterID, now.UTC()
	e.Reached, e.Revision = max(e.Reached, revision), max(e.Revision, revision)
}

// Saved notes the revision of a snapshot, if it is of the cluster of the entry. A snapshot above
// Reached counts only as a last resort, because it may be of a clone.
func (e *Ledger) Saved(clusterID string, revision int64) {
	if e.ClusterID == clusterID {
		e.Saw(clusterID, revision, e.Seen)
	}
}

// End notes that the cluster was ended on purpose. Its successor can have the same ID. The
// highest revision stays: clients may remember it.
func (e *Ledger) End() {
	e.SetMembers(nil)
	*e = Ledger{Revision: e.Revision, Replaced: e.Replaced, LeftBehind: e.LeftBehind, Former: e.Former, RenewalRun: e.RenewalRun, Spares: e.Spares}
}

// Delete is End for a cluster whose data an operator has given up. A later restore replaces it, so
// that its continuous backup does not compete with that of the restored cluster.
func (e *Ledger) Delete() {
	e.Replace([]string{e.ClusterID}, nil)
	e.End()
	e.Deleted = time.Now().UTC()
}

// Replace notes that a restore replaces clusters and leaves members behind.
func (e *Ledger) Replace(clusterIDs []string, left []Member) {
	e.Replaced, e.LeftBehind = union(e.Replaced, clusterIDs), union(e.LeftBehind, left)
}

// Resume notes that the cluster of the entry goes on, although a restore has begun to replace it.
func (e *Ledger) Resume() {
	e.Replaced = slices.DeleteFunc(e.Replaced, func(id string) bool { return id == e.ClusterID })
	e.LeftBehind = slices.DeleteFunc(e.LeftBehind, func(m Member) bool { return m.ClusterID == e.ClusterID })
}

// Verified notes the members of the cluster. An address that one of them uses is no longer that
// of a member which was left behind.
func (e *Ledger) Verified(members []Member) {
	e.SetMembers(members)
	// A cluster that is created again has the ID of the first one.
	e.Replaced = slices.DeleteFunc(e.Replaced, func(id string) bool { return id == e.ClusterID })
	e.LeftBehind = slices.DeleteFunc(e.LeftBehind, func(old Member) bool {
		return slices.ContainsFunc(members, func(m Member) bool { return m.ClientURL == old.ClientURL })
	})
}

// SetMembers replaces Members, and adds those that have left to Former.
func (e *Ledger) SetMembers(members []Member) {
	const kept = 30
	for _, m := range e.Members {
		e.Former = union(e.Former, []string{m.ClientURL})
	}
	e.Members = members
	e.Former = slices.DeleteFunc(slices.Clone(e.Former), e.Has)
	if e.Former = e.Former[max(0, len(e.Former)-kept):]; len(e.Former) == 0 {
		e.Former = nil
	}
}

// ClientURLs returns those of all members that the cluster has or had.
func (e *Ledger) ClientURLs() []string {
	urls := slices.Clone(e.Former)
	for _, m := range slices.Concat(e.Members, e.LeftBehind) {
		urls = append(urls, m.ClientURL)
	}
	return urls
}

// Ended reports whether a cluster was replaced or deleted.
func (e Ledger) Ended(clusterID string) bool {
	return clusterID != e.ClusterID && slices.Contains(e.Replaced, clusterID)
}

// Has reports whether a member has a client URL.
func (e Ledger) Has(clientURL string) bool {
	return slices.ContainsFunc(e.Members, func(m Member) bool { return m.ClientURL == clientURL })
}

func union[T comparable](all, more []T) []T {
	for _, one := range more {
		if !slices.Contains(all, one) {
			all = append(all, one)
		}
	}
	return all
}
