package partial

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
)

// revisionsOf returns the revisions of the events of each key during a change.
func (c *cluster) revisionsOf(change func()) map[string][]int64 {
	c.t.Helper()
	const marker = "marker"
	first, err := c.client.Delete(c.t.Context(), marker)
	check(c.t, err)
	change()
	c.put(keys{marker: ""})
	defer c.client.Delete(c.t.Context(), marker)
	ctx, cancel := context.WithCancel(c.t.Context())
	defer cancel()
	revisions := map[string][]int64{}
	for response := range c.client.Watch(ctx, "", clientv3.WithPrefix(), clientv3.WithRev(first.Header.Revision+1)) {
		for _, event := range response.Events {
			if string(event.Kv.Key) == marker {
				return revisions
			}
			revisions[string(event.Kv.Key)] = append(revisions[string(event.Kv.Key)], event.Kv.ModRevision)
		}
	}
	c.t.Fatal("the watch has ended")
	return nil
}

func TestEachEventOfAWatchHasItsOwnRevision(t *testing.T) {
	t.Parallel()
	const objects = 5
	// The prefixes of watches. muster finds the second Kubernetes cluster, and cannot know that of /unknown.
	watches := []string{
		"/registry/deployments/", "/registry/replicasets/", "/registry/secrets/", "/registry/a.b/widgets/", "/registry/a.b/parts/",
		"/registry/services/specs/", "/registry/clusterroles/", "/blue/deployments/", "/blue/replicasets/", "/unknown/pods/", "config/",
	}
	owners := map[string]string{
		"/registry/replicasets/": "/registry/deployments/", "/blue/replicasets/": "/blue/deployments/",
		"/registry/secrets/": "/registry/a.b/widgets/", "/registry/a.b/widgets/": "/registry/a.b/widgets/",
	}
	c, all := start(t, nil), keys{}
	for _, prefix := range watches {
		for i := range objects {
			key, owner := fmt.Sprint(prefix, "n/o", i), owners[prefix]+"n/o0"
			if all[key] = object(fmt.Sprint("o", i, "#", prefix)); owners[prefix] != "" && key != owner {
				all[key] = object(fmt.Sprint("o", i, "#", prefix), "o0#"+owners[prefix])
			}
		}
	}
	c.put(all)
	c.put(keys{"/blue/namespaces/kube-system": object("system")})
	file := c.saveAndEmpty()
	var undo func() *Plan
	for _, run := range []struct {
		name string
		plan func() *Plan
	}{
		{"the restore", func() *Plan { return c.mustPlan(file, Selection{Prefixes: watches}) }},
		{"its undo", func() *Plan { return undo() }},
		{"the undo of that", func() *Plan { return undo() }},
	} {
		revisions := c.revisionsOf(func() { undo = c.apply(run.plan()) })
		for _, prefix := range watches {
			var seen []int64
			for i := range objects {
				seen = append(seen, revisions[fmt.Sprint(prefix, "n/o", i)]...)
			}
			if distinct := slices.Compact(slices.Sorted(slices.Values(seen))); len(seen) != objects || len(distinct) != objects {
				t.Errorf("%s: the events of %s have the revisions %v", run.name, prefix, seen)
			}
		}
	}
	c.has(all)
}

// Any transaction of a batch may be committed first.
func TestTransactionsContainTheirPrerequisites(t *testing.T) {
	t.Parallel()
	const ns = "namespaces/n"
	replicaSet := func(uid string, rollout int) string {
		return fmt.Sprintf(`{"apiVersion":"apps/v1","kind":"ReplicaSet","metadata":{"uid":%q,`+
			`"ownerReferences":[{"name":"web","uid":"web"}],"annotations":{"deployment.kubernetes.io/revision":"%d"}}}`, uid, rollout)
	}
	revision := func(uid string, rollout int) string {
		return fmt.Sprintf(`{"apiVersion":"apps/v1","kind":"ControllerRevision","revision":%d,%s`, rollout, object(uid, "db")[1:])
	}
	c := start(t, nil)
	for want, backup := range map[string]keys{
		"web r2": {
			"deployments/n/web": object("web"), "replicasets/n/r1": replicaSet("r1", 9), "replicasets/n/r2": replicaSet("r2", 10),
			"replicasets/n/r3": replicaSet("r3", 1),
		},
		"w m s1 | w s2": {
			"a.b/ws/n/w": object("w"), "configmaps/n/m": object("m", "w"),
			"secrets/n/s1": object("s1", "w"), "secrets/n/s2": object("s2", "w"),
		},
		"db v1 c1 | db v1 c2": {
			"controllerrevisions/n/v1": revision("v1", 3), "controllerrevisions/n/v2": revision("v2", 2),
			"statefulsets/n/db":           object("db"),
			"persistentvolumeclaims/n/c1": object("c1", "db"), "persistentvolumeclaims/n/c2": object("c2", "db"),
		},
		"c v":                {"persistentvolumeclaims/n/c": claim("c", "v"), "persistentvolumes/v": volume("c")},
		"m | d m s":          {"configmaps/n/m": object("m"), "deployments/n/d": object("d"), "secrets/n/s": object("s", "m", "d")},
		"w1":                 {"a.b/ws/n/w1": object("w1"), "a.b/ws/n/w2": object("w2", "w1")},
		"m1 | m2":            {"configmaps/n/m1": object("m1"), "configmaps/n/m2": object("m2"), "secrets/n/s": object("s", "m1", "m2")},
		"c":                  {"persistentvolumeclaims/n/c": claim("c", ""), "statefulsets/n/db": object("db")},
		"my-db data-my-db-0": {"statefulsets/n/my-db": sealed("1", "a"), "persistentvolumeclaims/n/data-my-db-0": sealed("1", "b")},
	} {
		c.empty()
		c.change(backup)
		file := c.saveAndEmpty()
		c.change(keys{ns: object("n")})
		p := c.mustPlan(file, Selection{Prefixes: []string{"/"}})
		var got []string
		for _, transaction := range p.transactions(p.batch(p.Writes)) {
			var names []string
			for _, w := range transaction {
				names = append(names, p.wanted[w.Key].key.Name)
			}
			got = append(got, strings.Join(names, " "))
		}
		if strings.Join(got, " | ") != want {
			t.Errorf("the first transactions are %q, want %q", got, want)
		}
	}
}

// reversed holds the writes until it has a number of them, and then makes them in the reverse order of their last keys.
type reversed struct {
	pb.KVClient
	arrived *sync.WaitGroup
	// turns has a channel for each last key, which is closed when that transaction is due. next has the following key.
	turns map[string]chan struct{}
	next  map[string]string
	after func(key string) error
}

func reverse(member pb.KVClient, after func(key string) error, lastKeys ...string) reversed {
	m := reversed{member, &sync.WaitGroup{}, map[string]chan struct{}{"": make(chan struct{})}, map[string]string{}, after}
	previous := ""
	for _, key := range lastKeys {
		m.turns[key], m.next[key], previous = make(chan struct{}), previous, key
	}
	m.arrived.Add(len(lastKeys))
	close(m.turns[previous])
	return m
}

func (m reversed) Txn(ctx context.Context, r *pb.TxnRequest, options ...grpc.CallOption) (*pb.TxnResponse, error) {
	last := r.Success[len(r.Success)-1].GetRequestTxn()
	if last == nil {
		return m.KVClient.Txn(ctx, r, options...)
	}
	key := string(last.Compare[0].Key)
	m.arrived.Done()
	m.arrived.Wait()
	<-m.turns[key]
	defer close(m.turns[m.next[key]])
	response, err := m.KVClient.Txn(ctx, r, options...)
	if err == nil {
		err = m.after(key)
	}
	return response, err
}

func TestSharedOwnerIsWrittenOnce(t *testing.T) {
	t.Parallel()
	const web, other = "/registry/deployments/n/web", "/registry/services/specs/n/a"
	const s1, s2 = "/registry/secrets/n/s1", "/registry/secrets/n/s2"
	c := start(t, nil)
	c.put(keys{web: object("web"), s1: object("s1", "web"), s2: object("s2", "web"), other: object("a")})
	p, member := c.mustPlan(c.saveAndEmpty(), Selection{Prefixes: []string{"/"}}), c.store.members["a"]
	c.store.members["a"] = reverse(member, func(key string) (err error) {
		if key == s2 { // the controller is faster than the second transaction
			_, err = c.client.Put(t.Context(), web, `{"status":{},`+object("web")[1:])
		}
		return err
	}, s1, s2, other)
	var undo func() *Plan
	revisions := c.revisionsOf(func() { undo = c.apply(p) })
	if len(revisions[web]) != 2 || revisions[web][0] != revisions[s2][0] || revisions[s1][0] < revisions[web][1] {
		t.Errorf("the revisions: %v", revisions)
	}
	c.store.members["a"] = member
	c.apply(undo())
	c.has(keys{})
}

func TestVolumeOfAnOvertakenClaimIsNotWritten(t *testing.T) {
	t.Parallel()
	const set, pvc, pv = "statefulsets/n/db", "persistentvolumeclaims/n/c", "persistentvolumes/v"
	c := start(t, nil)
	c.change(keys{set: object("db"), pvc: object("c", "db"), pv: volume("c")})
	p := c.mustPlan(c.saveAndEmpty(), Selection{Prefixes: []string{"/"}})
	empty := keys{pvc: object("c#2")}
	c.store.members["a"] = preceded{c.store.members["a"], sync.OnceFunc(func() { c.change(empty) })}
	r, err := p.Apply(t.Context(), c.store, nil, 0)
	if err != nil || len(r.Overtaken) != 2 {
		t.Errorf("%+v, %v", r, err)
	}
	c.has(inRegistry(keys{set: object("db"), pvc: empty[pvc]}))
}

// preceded is a member on which another client acts before each write.
type preceded struct {
	pb.KVClient
	before func()
}

func (m preceded) Txn(ctx context.Context, r *pb.TxnRequest, options ...grpc.CallOption) (*pb.TxnResponse, error) {
	if r.Success[0].GetRequestTxn() != nil {
		m.before()
	}
	return m.KVClient.Txn(ctx, r, options...)
}

func TestFailedTransactionLeavesTheOthersInTheJournal(t *testing.T) {
	t.Parallel()
	c := start(t, nil)
	c.put(keys{"a": "1", "b": "1", "c": "1"})
	p := c.mustPlan(c.saveAndEmpty(), Selection{Keys: []string{"a", "b", "c"}})
	c.store.members["a"] = reverse(c.store.members["a"], func(key string) error {
		return map[string]error{"b": rpctypes.ErrGRPCNoSpace}[key]
	}, "a", "b", "c")
	journal, err := NewJournal(p, t.TempDir(), "")
	check(t, err)
	if _, err := p.Apply(t.Context(), c.store, journal, 0); err == nil || !strings.Contains(err.Error(), "after 2 of 3 keys: write b") {
		t.Errorf("the error: %v", err)
	}
	journal, err = ReadJournal(journal.Path)
	check(t, err)
	if e := journal.entries; len(e) != 2 || string(e[0].Key) != "c" || string(e[1].Key) != "a" {
		t.Errorf("the entries are not those of c and a: %+v", e)
	}
}

func TestCopiesOfALargeOwnerAreLimited(t *testing.T) {
	t.Parallel()
	c := start(t, nil)
	all := keys{"a.b/ws/n/w": typed("a.b/v1 W", "w", `"a":"`+strings.Repeat("x", batchBytes*9/10)+`"`)}
	for i := range 20 {
		all[fmt.Sprint("secrets/n/", i)] = object(fmt.Sprint(i), "w")
	}
	c.change(all)
	p := c.mustPlan(c.saveAndEmpty(), Selection{Prefixes: []string{"/"}})
	if size := p.size(slices.Concat(p.transactions(p.batch(p.Writes))...)...); size > inFlightBytes {
		t.Errorf("%d bytes are in flight", size)
	}
	c.apply(p)
	c.has(inRegistry(all))
}
