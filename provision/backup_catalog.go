package provision

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"sync"

	"muster/provision/archive"
	"muster/provision/internal/catalog"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/collector"
	"muster/provision/internal/step/datasource"
	"muster/provision/internal/workstation"
	"muster/provision/inventory"
)

// listSnapshots fills the catalog for the commands that do not read the members.
func listSnapshots(ctx context.Context, cluster *inventory.Cluster, o Options) (catalog.Catalog, catalog.Cluster) {
	entries, err := workstation.Snapshots(cluster, BackupDir(cluster))
	all, hosts := listHosts(ctx, cluster, o, catalog.Catalog{}.With(catalog.Local, entries, err))
	return all, currentCluster(collector.ReadLedger(cluster).OrZero(), hosts)
}

func currentCluster(ledger workstation.Ledger, hosts []workstation.Host) catalog.Cluster {
	ledger.FindNewCluster(hosts)
	records := catalog.Records{Ledger: catalog.Record{ClusterID: ledger.ClusterID, Since: ledger.Since, Replaces: ledger.Replaced}}
	for _, h := range hosts {
		r := h.Record
		records.Hosts = append(records.Hosts, catalog.Record{ClusterID: r.ClusterID, Since: r.Joined, Replaces: strings.Split(r.Replaces, ",")})
	}
	return records.Cluster()
}

// listHosts adds the snapshots on the hosts to a catalog, and returns their records.
func listHosts(ctx context.Context, cluster *inventory.Cluster, o Options, all catalog.Catalog) (catalog.Catalog, []workstation.Host) {
	o = o.withDefaults()
	s, err := beginWithoutKeys("backup", cluster, o)
	if err != nil {
		return all.With(catalog.Place{Kind: catalog.Host, Name: "the hosts"}, nil, err), nil
	}
	defer finish(s, o)
	failed, found := reach(ctx, s.Run), make([]collector.Reading[[]catalog.Entry], len(s.Hosts))
	var reading sync.WaitGroup
	for i, h := range s.Hosts {
		reading.Go(func() {
			if found[i] = collector.ReadSnapshots(ctx, cluster, collector.TargetHost(h)); failed[i] == nil {
				_ = converge.ReadFactsWithoutBinaries(ctx, h) // the state file has the ID of the cluster, too
			}
		})
	}
	reading.Wait()
	for i, h := range s.Hosts {
		all = all.With(catalog.Place{Kind: catalog.Host, Name: h.Name}, found[i].OrZero(), cmp.Or(failed[i], found[i].Err()))
	}
	return all, collector.TargetOf(s.Run).Records()
}

// readLocation is listLocation for a place that has no reader yet. An empty one is no error.
func readLocation(
	ctx context.Context, cluster *inventory.Cluster, o Options, place archive.Place,
) (all catalog.Catalog, stored []archive.Stored) {
	err := withArchiveOf(ctx, cluster, o, place, func(r archive.Reader) (err error) {
		all, stored, err = listLocation(ctx, cluster, r)
		return err
	})
	if errors.Is(err, datasource.ErrEmpty) {
		err = nil
	}
	return all.WithLocation(place.URL, nil, err), stored
}

func listLocation(ctx context.Context, cluster *inventory.Cluster, r archive.Reader) (catalog.Catalog, []archive.Stored, error) {
	windows, stored, err := r.Catalog(ctx)
	known := collector.ReadLedger(cluster).OrZero() // without it the operator chooses among more histories
	archive.MarkReplaced(windows, append(known.Replaced, known.ClusterID))
	return catalog.Catalog{}.WithLocation(r.Place.URL, windows, nil), stored, datasource.Unlisted(err)
}
