package catalog

import (
	"cmp"
	"errors"
	"testing"
	"time"

	"muster/provision/archive"
)

func second(n int64) time.Time { return time.Unix(n, 0) }

func saved(name, cluster string, revision, at int64) Entry {
	e := Entry{Name: name, Time: second(at)}
	e.Cluster, e.Revision = cluster, revision
	return e
}

func TestClusterOfTheRecords(t *testing.T) {
	a, b := Record{ClusterID: "a", Since: second(10)}, Record{ClusterID: "b", Since: second(20), Replaces: []string{"a"}}
	for name, c := range map[string]struct {
		records Records
		want    Cluster
	}{
		"nothing is known":            {},
		"all hosts are lost":          {Records{Ledger: a}, Cluster{ID: "a", Since: a.Since}},
		"a host has missed a restore": {Records{Hosts: []Record{a, b}, Ledger: a}, Cluster{ID: "b", Since: b.Since}},
		"the hosts were rolled back":  {Records{Serving: "a", Hosts: []Record{a}, Ledger: b}, Cluster{ID: "b", Since: b.Since}},
		"a restore by hand":           {Records{Serving: "c", Hosts: []Record{a}, Ledger: a}, Cluster{ID: "c"}},
		"all hosts have joined later": {Records{Hosts: []Record{{ClusterID: "a", Since: second(50)}}, Ledger: a},
			Cluster{ID: "a", Since: a.Since}},
		"a record of an early release": {Records{Hosts: []Record{{ClusterID: "a"}}, Ledger: a}, Cluster{ID: "a"}},
		"a host of another cluster": {Records{Hosts: []Record{a, {ClusterID: "c", Since: second(50), Foreign: true}}},
			Cluster{ID: "a", Since: a.Since}},
	} {
		if got := c.records.Cluster(); got != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}

func TestCurrent(t *testing.T) {
	givenUp, ofCopy := saved("given up", "a", 9, 30), saved("of a copy", "a", 9, 30)
	givenUp.GivenUp, ofCopy.Foreign = true, true
	snapshots := []Entry{saved("predecessor", "a", 99, 19), saved("own", "a", 5, 20), saved("other", "b", 9, 30), givenUp, ofCopy}
	host, failure := Place{Host, "h"}, errors.New("timeout")
	own := Catalog{}.With(Local, snapshots, nil).With(host, nil, failure).Current(Cluster{ID: "a", Since: time.Unix(20, 5e8)})
	if len(own.Entries) != 1 || own.Entries[0].Name != "own" || !errors.Is(own.Err(host), failure) || own.Err(Local) != nil {
		t.Errorf("%+v", own)
	}
}

func TestNewest(t *testing.T) {
	for name, c := range map[string]struct{ here, onHost []Entry }{
		"the clock of a host is ahead": {[]Entry{saved("want", "a", 6, 10)}, []Entry{saved("host", "a", 5, 20)}},
		"equal writes":                 {[]Entry{saved("want", "a", 5, 10)}, []Entry{saved("host", "a", 5, 20)}},
		"a rollback":                   {[]Entry{saved("earlier", "a", 9, 10), saved("want", "a", 5, 20)}, nil},
		"two clusters":                 {[]Entry{saved("earlier", "a", 9, 10)}, []Entry{saved("want", "b", 5, 20)}},
	} {
		if got, _ := (Catalog{}).With(Local, c.here, nil).With(Place{Host, "h"}, c.onHost, nil).Newest(); got.Name != "want" {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestResolveReachesTheLastSeconds(t *testing.T) {
	before := saved("before-restore", "a", 197, 1000)
	before.GivenUp = true
	snapshots := []Entry{saved("old", "a", 120, 90), before, saved("same ID", "a", 500, 1010), saved("successor", "b", 900, 1003)}
	for name, c := range map[string]struct {
		at       time.Time
		timeline string
		change   func(*archive.Span)
		want     string
	}{
		"the newest state":             {want: "b.1"},
		"within the window":            {at: second(50), want: "a.1"},
		"its end, as the list shows":   {at: second(101), want: "a.1"},
		"before the last interval":     {at: second(900), want: "a.1"},
		"in the last interval":         {at: second(995), want: "before-restore"},
		"while the members were down":  {at: second(1001), want: "before-restore"},
		"after the restore":            {at: second(1006), want: "b.1"},
		"later, in the named timeline": {at: second(2000), timeline: "a.1", want: "before-restore"},
		"all writes were uploaded":     {at: second(995), change: func(w *archive.Span) { w.Revision = 197 }, want: "a.1"},
		"an etcd, before the snapshot": {at: second(995), change: func(w *archive.Span) { w.Periodic = true }, want: "a.1"},
		"an etcd, after the snapshot":  {at: second(1001), change: func(w *archive.Span) { w.Periodic = true }, want: "before-restore"},
	} {
		windows := []archive.Span{
			{Cluster: "a", History: "a.1", From: second(10), To: time.Unix(100, 5e8), Revision: 150, Replaced: second(1005)},
			{Cluster: "b", History: "b.1", From: second(1005), To: second(1100), Revision: 950},
		}
		if c.change != nil {
			c.change(&windows[0])
		}
		all := Catalog{}.With(Local, snapshots, nil).WithLocation("s3://b", windows, nil)
		found, err := all.Resolve(Request{At: c.at, Timeline: c.timeline, Interval: 10 * time.Second})
		if err != nil || len(found) != 1 || cmp.Or(found[0].Name, found[0].Timeline) != c.want {
			t.Errorf("%s: %+v (%v), want %s", name, found, err, c.want)
		}
	}
}
