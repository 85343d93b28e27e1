// Package keyusage counts what fills a store: keys, their bytes and their writes, by resource,
// namespace and prefix. It reads running members and snapshots, and reports no values.
package keyusage

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"muster/kvserver/report"
	"muster/provision/base/keyname"
)

// Options say what is counted.
type Options struct {
	// Prefix restricts the figures to the keys that begin with it.
	Prefix string
	// EtcdPrefix is the --etcd-prefix of a kube-apiserver, beside those that are detected.
	EtcdPrefix string
	// Keys is the length of each list of keys.
	Keys int
	// Progress, unless nil, receives the completed share of an activity, from 0 to 1.
	Progress func(activity string, share float64)

	// layout is the one that was last detected.
	layout keyname.Layout
}

// counts leaves out muster's own test key, unless Prefix asks for it.
func (o Options) counts(key string) bool {
	return strings.HasPrefix(key, o.Prefix) && (!strings.HasPrefix(key, keyname.Test) || strings.HasPrefix(o.Prefix, keyname.Test))
}

func (o Options) tell(activity string, done, total int64) {
	if o.Progress != nil {
		o.Progress(activity, min(1, float64(done)/float64(max(total, 1))))
	}
}

// Report is the result. Its JSON form is stable. All names are as keyname.Printable returns them.
type Report struct {
	// Source names the member or the backup.
	Source string `json:"source"`
	// Time is when the store had Revision and the sizes; zero if that is unknown.
	Time     time.Time `json:"time,omitzero"`
	Revision int64     `json:"revision"`
	Prefix   string    `json:"prefix,omitempty"`
	Figures
	// WindowSeconds is the time over which writes were counted; 0 if the source cannot tell them.
	WindowSeconds float64 `json:"windowSeconds,omitempty"`
	// Quota is nil if it is unknown, or if there is none.
	Quota *Quota `json:"quota,omitempty"`
	// GrowthLimits are the resources whose growth the member refuses.
	GrowthLimits []report.GrowthLimit `json:"growthLimits,omitempty"`
	// LargestConsumer is the resource in a namespace, or the prefix, with the most bytes; nil without keys.
	LargestConsumer *Group `json:"largestConsumer,omitempty"`
	// The groups are complete, and sorted by their bytes. Prefixes have the keys that are not of Kubernetes.
	Resources  []Group `json:"resources"`
	Namespaces []Group `json:"namespaces"`
	Prefixes   []Group `json:"prefixes"`
	// LargestKeys have the most live and old bytes, RewrittenKeys the most old versions, and
	// BusiestKeys the most writes in the window.
	LargestKeys   []Key     `json:"largestKeys"`
	RewrittenKeys []Key     `json:"rewrittenKeys"`
	BusiestKeys   []KeyRate `json:"busiestKeys"`
	// Notes say what the source cannot tell, and what else limits the figures.
	Notes []string `json:"notes"`
}

// Figures are sums over keys. Bytes are those of names and values, without the overhead of a server.
type Figures struct {
	Keys      int64 `json:"keys"`
	LiveBytes int64 `json:"liveBytes"`
	// OldVersions are what a compaction would remove: earlier values, and deletions.
	OldVersions int64 `json:"oldVersions"`
	OldBytes    int64 `json:"oldBytes"`
	// WritesPerSecond counts puts and deletions of keys; nil if the source cannot tell.
	WritesPerSecond *float64 `json:"writesPerSecond"`
}

// Bytes are the live and the old ones.
func (f Figures) Bytes() int64 { return f.LiveBytes + f.OldBytes }

// Add adds the figures of other keys.
func (f *Figures) Add(more Figures) {
	f.Keys += more.Keys
	f.LiveBytes += more.LiveBytes
	f.OldVersions += more.OldVersions
	f.OldBytes += more.OldBytes
	if rate := more.WritesPerSecond; rate != nil {
		f.WritesPerSecond = new(*cmp.Or(f.WritesPerSecond, new(0.0)) + *rate)
	}
}

// Group is a resource, a namespace or a prefix.
type Group struct {
	Name string `json:"name"`
	Figures
}

// Key is what is kept of one key. LiveBytes and Version are 0 if it is deleted.
type Key struct {
	Key       string `json:"key"`
	LiveBytes int64  `json:"liveBytes"`
	// Version is the number of writes since the key was created.
	Version     int64 `json:"version"`
	OldVersions int64 `json:"oldVersions"`
	OldBytes    int64 `json:"oldBytes"`
}

// KeyRate is how often a key is written.
type KeyRate struct {
	Key             string  `json:"key"`
	WritesPerSecond float64 `json:"writesPerSecond"`
	BytesPerSecond  float64 `json:"bytesPerSecond"`
}

// Quota is about the whole store, with the overhead of the server.
type Quota struct {
	Bytes     int64 `json:"bytes"`
	UsedBytes int64 `json:"usedBytes"`
	// Alarm reports that NOSPACE is raised.
	Alarm bool `json:"alarm"`
	// GrowthPerSecond is in bytes. It and SecondsUntilFull assume that nothing is compacted.
	GrowthPerSecond float64 `json:"growthPerSecond"`
	// SecondsUntilFull is nil if the store does not grow.
	SecondsUntilFull *float64 `json:"secondsUntilFull"`
}

// Names of groups that are no names of Kubernetes.
const (
	clusterWide = "(cluster-wide)"
	noPrefix    = "(no prefix)"
	tooMany     = "(further groups)"
)

// newReport joins sizes and writes. The window of the writes is 0 if they are unknown.
func newReport(s *sizes, w *writes) *Report {
	r := &Report{
		Time: s.time, Revision: s.revision, Prefix: keyname.Printable(s.Prefix), WindowSeconds: w.window.Seconds(),
		LargestKeys: s.largest.printable(), RewrittenKeys: s.rewritten.printable(), BusiestKeys: w.busiest(), Notes: slices.Clone(s.notes),
	}
	all := groups{}
	for name, counted := range s.groups {
		all[name] = &sum{Figures: counted.Figures}
	}
	for name, counted := range w.groups {
		all[name] = cmp.Or(all[name], &sum{})
		all[name].writes = counted.writes
	}
	if w.window > 0 {
		r.WritesPerSecond = new(0.0)
	}
	resources, namespaces, prefixes := table{}, table{}, table{}
	for name, sum := range all {
		if w.window > 0 {
			sum.WritesPerSecond = new(float64(sum.writes) / r.WindowSeconds)
		}
		r.Add(sum.Figures)
		if name.Resource == "" {
			prefixes.add(cmp.Or(name.Prefix, noPrefix), sum.Figures)
		} else {
			root := ""
			if name.Prefix != "" {
				root = " (" + name.Prefix + ")"
			}
			resources.add(name.Resource+root, sum.Figures)
			namespaces.add(cmp.Or(name.Namespace, clusterWide)+root, sum.Figures)
		}
		if sum.Bytes() > 0 && (r.LargestConsumer == nil || sum.Bytes() >= r.LargestConsumer.Bytes()) {
			if g := (Group{consumerName(name), sum.Figures}); r.LargestConsumer == nil || byBytes(g, *r.LargestConsumer) < 0 {
				r.LargestConsumer = &g
			}
		}
	}
	r.Resources, r.Namespaces, r.Prefixes = resources.sorted(), namespaces.sorted(), prefixes.sorted()
	if max(len(s.groups), len(w.groups)) > mostGroups {
		r.Notes = append(r.Notes, "there are too many groups to count each; the rest is in "+tooMany+"; --prefix counts a part of the keys")
	}
	return r
}

func consumerName(name keyname.Name) string {
	if name == (keyname.Name{}) {
		return noPrefix
	}
	return keyname.Printable(name.String())
}

type table map[string]Figures

func (t table) add(name string, more Figures) {
	sum := t[name]
	sum.Add(more)
	t[name] = sum
}

func (t table) sorted() []Group {
	sorted := make([]Group, 0, len(t))
	for name, figures := range t {
		sorted = append(sorted, Group{keyname.Printable(name), figures})
	}
	slices.SortFunc(sorted, byBytes)
	return sorted
}

func byBytes(a, b Group) int {
	return cmp.Or(cmp.Compare(b.Bytes(), a.Bytes()), strings.Compare(a.Name, b.Name))
}
