package catalog

import (
	"slices"
	"time"
)

// Record is what a host or the state file says of a cluster.
type Record struct {
	ClusterID string
	// Since is a time at which the cluster existed. It is zero in the records of old releases.
	Since time.Time
	// Replaces are the IDs of the clusters that it has replaced.
	Replaces []string
	// Foreign reports a host that is not the member which the inventory describes.
	Foreign bool
}

// Records are the evidence of which cluster an inventory describes.
type Records struct {
	// Serving is the cluster ID of a member that answers. After a restore by hand no record contains it.
	Serving string
	Hosts   []Record
	Ledger  Record
}

// Replaced reports whether a restore or a reset has ended a cluster. The record of a cluster that has ended itself does not count.
func (r Records) Replaced(id string) bool {
	ended := func(id string) bool { return id != r.Ledger.ClusterID && slices.Contains(r.Ledger.Replaces, id) }
	replaces := func(h Record) bool {
		return h.ClusterID != id && !ended(h.ClusterID) && slices.Contains(h.Replaces, id)
	}
	return id != "" && (ended(id) || slices.ContainsFunc(r.Hosts, replaces))
}

// Cluster identifies the cluster whose backups are wanted. The zero Cluster is any.
type Cluster struct {
	ID string
	// Since is the earliest time at which it is known to have existed.
	Since time.Time
	// Deleted is when its predecessor was deleted.
	Deleted time.Time
}

// Cluster returns the first cluster that is not replaced: the one that serves, that of the host which has
// joined last, or that of the state file.
func (r Records) Cluster() Cluster {
	records := slices.DeleteFunc(slices.Clone(r.Hosts), func(h Record) bool { return h.Foreign })
	slices.SortStableFunc(records, func(a, b Record) int { return b.Since.Compare(a.Since) })
	records = append(records, r.Ledger)
	id := r.Serving
	for _, record := range records {
		if id == "" || r.Replaced(id) {
			id = record.ClusterID
		}
	}
	records = slices.DeleteFunc(records, func(record Record) bool { return id == "" || record.ClusterID != id })
	if len(records) == 0 {
		return Cluster{ID: id}
	}
	return Cluster{ID: id, Since: slices.MinFunc(records, func(a, b Record) int { return a.Since.Compare(b.Since) }).Since}
}

// Current returns the backups of a cluster, without the states that the operator has given up.
//
// A cluster that was created again by a release before 0.12.0, or with the same token in the inventory, has the
// ID of its predecessor. Only the time tells their backups apart, and this is the only place for that rule.
func (c Catalog) Current(of Cluster) Catalog {
	return c.Where(func(e Entry) bool {
		isEarlier := e.Time.Before(of.Since.Truncate(time.Second)) // a manifest has whole seconds
		if e.Place.Kind == Location {
			isEarlier = e.Window.From.Before(of.Deleted) // a timeline begins before the first record is written
		}
		return (of.ID == "" || e.Cluster == of.ID) && !isEarlier && !e.GivenUp && !e.Foreign
	})
}
