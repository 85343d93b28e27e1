package partial

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	etcdsnapshot "go.etcd.io/etcd/client/v3/snapshot"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"muster/kvserver"
	"muster/kvserver/test/support/inprocess"
	"muster/provision/hint"
)

type keys map[string]string

// object returns an object as JSON. Its UID and those of its owners are NAME or NAME#ANYTHING.
func object(uid string, owners ...string) string {
	var references []map[string]string
	for _, owner := range owners {
		name, _, _ := strings.Cut(owner, "#")
		references = append(references, map[string]string{"name": name, "uid": owner})
	}
	text, _ := json.Marshal(map[string]any{"metadata": map[string]any{"uid": uid, "ownerReferences": references}})
	return string(text)
}

func terminating(uid string) string {
	return `{"metadata":{"uid":"` + uid + `","deletionTimestamp":"2026-12-18T14:05:00Z"}}`
}

// service returns a Service in protobuf with a cluster IP of eight characters.
func service(ip string) string {
	return "k8s\x00\x0a\x0d\x0a\x02v1\x12\x07Service\x12\x11\x0a\x03\x2a\x01u\x12\x0a\x1a\x08" + ip
}

type cluster struct {
	t      *testing.T
	client *clientv3.Client
	store  *Store
}

func start(t *testing.T, change func(int, *kvserver.Config)) *cluster {
	t.Helper()
	_, endpoints := inprocess.StartCluster(t, 1, change)
	client, err := clientv3.New(clientv3.Config{Endpoints: endpoints, Logger: zap.NewNop(), MaxCallSendMsgSize: 8 << 20})
	check(t, err)
	t.Cleanup(func() { client.Close() })
	return &cluster{t: t, client: client, store: NewStore(map[string]*clientv3.Client{"a": client})}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (c *cluster) put(all keys, options ...clientv3.OpOption) {
	c.t.Helper()
	for key, value := range all {
		_, err := c.client.Put(c.t.Context(), key, value, options...)
		check(c.t, err)
	}
}

// saveAndEmpty returns a snapshot, and deletes all keys.
func (c *cluster) saveAndEmpty() string {
	c.t.Helper()
	defer c.empty()
	return c.save()
}

func (c *cluster) empty() {
	c.t.Helper()
	_, err := c.client.Delete(c.t.Context(), "", clientv3.WithPrefix())
	check(c.t, err)
}

func (c *cluster) save() string {
	c.t.Helper()
	file := c.t.TempDir() + "/saved.db"
	_, err := etcdsnapshot.SaveWithVersion(c.t.Context(), zap.NewNop(), clientv3.Config{Endpoints: c.client.Endpoints(), Logger: zap.NewNop()}, file)
	check(c.t, err)
	return file
}

func (c *cluster) plan(file string, s Selection) (*Plan, error) {
	source, err := ReadSource(c.t.Context(), file, s)
	if err != nil {
		return nil, err
	}
	return NewPlan(c.t.Context(), source, c.store)
}

func (c *cluster) mustPlan(file string, s Selection) *Plan {
	c.t.Helper()
	p, err := c.plan(file, s)
	check(c.t, err)
	return p
}

func (c *cluster) all() keys {
	c.t.Helper()
	all, err := c.client.Get(c.t.Context(), "", clientv3.WithPrefix())
	check(c.t, err)
	got := keys{}
	for _, kv := range all.Kvs {
		got[string(kv.Key)] = string(kv.Value)
	}
	return got
}

func (c *cluster) has(want keys) {
	c.t.Helper()
	if diff := cmp.Diff(want, c.all()); diff != "" {
		c.t.Errorf("the keys (-want +got):\n%.2000s", diff)
	}
}

// describe returns a line for each batch, and for everything that the plan does not write.
func describe(p *Plan, err error) string {
	if err != nil {
		return fmt.Sprintf("error: %v\nhint: %s", err, hint.Of(err))
	}
	var lines []string
	for rest := p.Writes; len(rest) > 0; {
		var writes []string
		for _, w := range p.batch(rest) {
			writes = append(writes, w.Action+" "+w.Key)
		}
		lines, rest = append(lines, strings.Join(writes, ", ")), rest[len(writes):]
	}
	for _, key := range p.Changed {
		lines = append(lines, "keep "+key)
	}
	for _, left := range p.LeftOut {
		lines = append(lines, "leave out "+left.Key+": "+left.Reason)
	}
	for _, u := range p.Unverified {
		lines = append(lines, "unverified "+u.Key+": "+u.Reason)
	}
	return strings.ReplaceAll(strings.Join(slices.Concat(lines, []string{"."}, p.Notes), "\n"), "/registry/", "")
}

func TestPlan(t *testing.T) {
	t.Parallel()
	const ns, system = "/registry/namespaces/bank", "/registry/namespaces/kube-system"
	bank, secrets := Selection{Namespaces: []string{"bank"}}, Selection{Prefixes: []string{"/registry/secrets/bank/"}}
	workload := keys{
		ns: object("bank"), "/registry/pods/bank/a-pod": object("a-pod", "set"), "/registry/replicasets/bank/set": object("set", "web"),
		"/registry/deployments/bank/web": object("web"), "/registry/secrets/bank/db": object("db"),
	}
	c := start(t, nil)
	for _, test := range []struct {
		name        string
		backup, now keys
		selection   Selection
		want        string // the beginning of the description
	}{
		{
			name: "a namespace has its resources and nothing with a similar name", selection: bank,
			backup: keys{
				ns: object("bank"), "/registry/services/specs/bank/a": "", "/registry/services/endpoints/bank/a": "", "/registry/example.com/widgets/bank/a": "",
				"/registry/namespaces/bank-2": "", "/registry/pods/bank-2/a": "", "/registry/pods/other/bank": "", "/registry/clusterroles/bank": "",
				"/registry/example.com/bank/a": "", "/registry/example.com/bank/other/a": "", "/registry/example.com/tenants/bank": "", "/other/pods/bank/a": "",
			},
			want: "create example.com/widgets/bank/a\n" +
				"create services/endpoints/bank/a, create services/specs/bank/a\ncreate namespaces/bank\n.",
		},
		{
			name: "owners come first and the namespace last", selection: bank, backup: workload,
			want: "create deployments/bank/web, create replicasets/bank/set, create secrets/bank/db\ncreate pods/bank/a-pod\ncreate namespaces/bank\n.\na namespace does not include cluster-wide",
		},
		{
			name: "an owner that was created again", selection: bank, backup: workload,
			now: keys{ns: object("bank"), "/registry/deployments/bank/web": object("web#2")},
			want: "create secrets/bank/db\nleave out deployments/bank/web: it was created again, and is another object\n" +
				"leave out pods/bank/a-pod: the controller of replicasets/bank/set creates such objects itself\n" +
				"leave out replicasets/bank/set: its owner deployments/bank/web was created again with another UID, so the garbage collector would delete it",
		},
		{
			name: "overwrite changes no UID", selection: Selection{Namespaces: []string{"bank"}, Overwrite: true}, backup: workload,
			now:  keys{ns: object("bank"), "/registry/deployments/bank/web": object("web#2"), "/registry/secrets/bank/db": object("db")},
			want: "leave out deployments/bank/web: it was created again",
		},
		{
			name: "owners outside the selection", selection: secrets,
			backup: keys{
				"/registry/secrets/bank/a": object("a", "gone"), "/registry/secrets/bank/b": object("b", "gone", "node"), "/registry/secrets/bank/c": object("c", "unknown"),
				"/registry/example.com/widgets/bank/gone": object("gone"), "/registry/minions/node": object("node"),
			},
			now:  keys{"/registry/minions/node": object("node")},
			want: "create secrets/bank/b, create secrets/bank/c\nleave out secrets/bank/a: its owner example.com/widgets/bank/gone is missing",
		},
		{
			name: "a cycle of owners", selection: secrets,
			backup: keys{"/registry/secrets/bank/a": object("a", "b"), "/registry/secrets/bank/b": object("b", "a")},
			want:   "create secrets/bank/b\ncreate secrets/bank/a\n.",
		},
		{
			name: "the owner of the namespace is missing", selection: bank,
			backup: keys{ns: object("bank", "t"), "/registry/example.com/tenants/t": object("t")},
			want:   "error: namespace bank cannot be restored: its owner /registry/example.com/tenants/t is missing",
		},
		{
			name: "encrypted values come after their possible owners", selection: bank,
			backup: keys{ns: object("bank"), "/registry/secrets/bank/a": "k8s:enc:aescbc:v1:key1:x:y", "/registry/statefulsets/bank/a": object("a")},
			want:   "create statefulsets/bank/a\ncreate secrets/bank/a\ncreate namespaces/bank\nunverified secrets/bank/a: it is encrypted with aescbc:v1:key1,",
		},
		{
			name: "an address that was given away", selection: Selection{Prefixes: []string{"/registry/services/specs/bank/"}},
			backup: keys{"/registry/services/specs/bank/a": service("10.0.0.1"), "/registry/services/specs/bank/b": service("10.0.0.2")},
			now:    keys{"/registry/services/specs/shop/c": service("10.0.0.1")},
			want:   "create services/specs/bank/b\nleave out services/specs/bank/a: its cluster IP 10.0.0.1 now belongs to services/specs/shop/c",
		},
		{
			name: "missing cluster-wide objects", selection: Selection{Prefixes: []string{"/registry/example.com/"}},
			backup: keys{ns: object("bank"), "/registry/example.com/widgets/bank/a": "", "/registry/apiextensions.k8s.io/customresourcedefinitions/widgets.example.com": ""},
			want: "create example.com/widgets/bank/a\n.\nthe cluster lacks namespaces/bank, which restored objects need;" +
				" it is in the backup: add it with --key\nthe cluster lacks apiextensions.k8s.io/customresourcedefinitions/widgets.example.com,",
		},
		{
			name: "another cluster", selection: secrets, backup: keys{system: object("1"), "/registry/secrets/bank/a": ""}, now: keys{system: object("2")},
			want: "create secrets/bank/a\n.\nTHE BACKUP IS FROM ANOTHER KUBERNETES CLUSTER",
		},
		{
			name: "an object that was being deleted", selection: secrets, backup: keys{"/registry/secrets/bank/a": terminating("a")},
			want: "leave out secrets/bank/a: its deletion had begun",
		},
		{
			name: "Terminating in the backup", selection: bank, backup: keys{ns: terminating("bank")},
			want: "error: namespace bank is already Terminating in the backup, so objects are missing\nhint: use a backup from before the deletion; muster backup history " + ns,
		},
		{
			name: "Terminating now", selection: Selection{Prefixes: secrets.Prefixes, Overwrite: true}, backup: workload, now: keys{ns: terminating("bank")},
			want: "error: namespace bank is Terminating",
		},
		{
			name: "an unknown namespace", selection: Selection{Namespaces: []string{"bank", "bnak"}}, backup: keys{ns: "", system: ""},
			want: "error: the backup has no namespace bnak; it has bank, kube-system\nhint: check the name",
		},
		{
			name: "an unknown prefix", selection: secrets, backup: keys{ns: ""},
			want: "error: the backup has no key that begins with /registry/secrets/bank/",
		},
		{
			name: "another etcd prefix is detected", selection: bank, backup: keys{"/k8s/namespaces/bank": "", "/k8s/namespaces/kube-system": ""},
			want: "create /k8s/namespaces/bank\n.",
		},
		{
			name: "several etcd prefixes", selection: bank, backup: keys{"/a/namespaces/kube-system": "", "/b/namespaces/kube-system": ""},
			want: "error: the backup has 2 Kubernetes clusters\nhint: pass --etcd-prefix with one of /a/, /b/",
		},
		{
			name: "dependents", selection: Selection{Keys: []string{"/registry/deployments/bank/web"}, Dependents: true}, backup: workload, now: keys{ns: object("bank")},
			want: "create deployments/bank/web, create replicasets/bank/set\nleave out pods/bank/a-pod",
		},
		{
			name: "an encrypted dependent is named", selection: Selection{Keys: []string{"/registry/a.b/ws/bank/w"}, Dependents: true},
			backup: keys{"/registry/a.b/ws/bank/w": object("w"), "/registry/secrets/bank/s": sealed("1", "s")},
			want:   "create a.b/ws/bank/w\n.\nsecrets/bank/s is missing too",
		},
		{
			name: "an object without its namespace", selection: secrets, backup: workload,
			want: "leave out secrets/bank/db: namespaces/bank is missing; add it with --key",
		},
		{
			name: "another etcd prefix", selection: Selection{Namespaces: []string{"bank"}, EtcdPrefix: "k8s/"},
			backup: keys{"/k8s/namespaces/bank": "", "/k8s/pods/bank/a": "", "/registry/pods/bank/a": ""},
			want:   "create /k8s/pods/bank/a\ncreate /k8s/namespaces/bank\n.",
		},
	} {
		c.empty()
		c.put(test.backup)
		file := c.saveAndEmpty()
		c.put(test.now)
		if got := describe(c.plan(file, test.selection)); !strings.HasPrefix(got, test.want) {
			t.Errorf("%s:\n%s\nwant:\n%s", test.name, got, test.want)
		}
	}
}

func TestLaterWritesAreKept(t *testing.T) {
	t.Parallel()
	c := start(t, nil)
	lease, err := c.client.Grant(t.Context(), 3600)
	check(t, err)
	c.put(keys{"/a/missing": "old", "/a/changed": "old", "/a/created-later": "old", "/a/changed-later": "old", "/a/deleted-later": "old", "/a/leased-now": "old"})
	c.put(keys{"/a/leased": "old"}, clientv3.WithLease(lease.ID))
	file := c.saveAndEmpty()
	c.put(keys{"/a/changed": "new", "/a/changed-later": "new", "/a/deleted-later": "new", "/a/added": "new"})
	c.put(keys{"/a/leased-now": "new"}, clientv3.WithLease(lease.ID))
	p := c.mustPlan(file, Selection{Prefixes: []string{"/a/"}, Overwrite: true})

	c.put(keys{"/a/created-later": "later", "/a/changed-later": "new"})
	_, err = c.client.Delete(t.Context(), "/a/deleted-later")
	check(t, err)
	r, err := p.Apply(t.Context(), c.store, nil, 0)
	check(t, err)
	c.has(keys{"/a/missing": "old", "/a/changed": "old", "/a/created-later": "later", "/a/changed-later": "new", "/a/added": "new", "/a/leased-now": "new"})
	if p.Leased != 2 || r.Created != 1 || r.Reset != 1 || len(r.Overtaken) != 3 || r.Incomplete() == nil {
		t.Errorf("%d keys with a lease; %+v, %v", p.Leased, r, r.Incomplete())
	}
}

// intercepted is a member whose responses a test can replace.
type intercepted struct {
	pb.KVClient
	after func() error
}

func (m intercepted) Txn(ctx context.Context, r *pb.TxnRequest, options ...grpc.CallOption) (*pb.TxnResponse, error) {
	response, err := m.KVClient.Txn(ctx, r, options...)
	if err == nil && r.Success[0].GetRequestTxn() != nil {
		err = m.after()
	}
	return response, err
}

func TestInterruptedRunIsRepeated(t *testing.T) {
	t.Parallel()
	c := start(t, nil)
	all := keys{"/registry/namespaces/bank": object("bank")}
	for i := range 2 * batchKeys {
		all[fmt.Sprint("/registry/secrets/bank/", i)] = object(fmt.Sprint(i))
	}
	c.put(all)
	file, bank := c.saveAndEmpty(), Selection{Namespaces: []string{"bank"}}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	member := c.store.members["a"]
	var answered atomic.Int32
	c.store.members["a"] = intercepted{member, func() error {
		if answered.Add(1) == batchKeys {
			cancel()
		}
		return nil
	}}
	if _, err := c.mustPlan(file, bank).Apply(ctx, c.store, nil, 0); err == nil || !strings.Contains(err.Error(), "after 64 of 129 keys") || hint.Of(err) == "" {
		t.Fatalf("the interrupted run: %v", err)
	}

	// The first member applies a transaction and loses the response.
	c.store.hosts = []string{"a", "b"}
	c.store.members = map[string]pb.KVClient{"a": intercepted{member, func() error { return rpctypes.ErrGRPCTimeout }}, "b": member}
	r, err := c.mustPlan(file, bank).Apply(t.Context(), c.store, nil, 0)
	if err != nil || r.Created != batchKeys+1 || r.Incomplete() != nil {
		t.Fatalf("the second run: %+v, %v", r, err)
	}
	c.has(all)
}

func TestDeletionsDuringTheRun(t *testing.T) {
	t.Parallel()
	const ns, secret = "/registry/namespaces/bank", "/registry/secrets/bank/a"
	c := start(t, nil)
	c.put(keys{secret: object("a")})
	p := c.mustPlan(c.saveAndEmpty(), Selection{Prefixes: []string{secret}})
	c.put(keys{ns: terminating("bank")})
	if _, err := p.Apply(t.Context(), c.store, nil, 0); err == nil {
		t.Error("no error for a namespace that has become Terminating")
	}
	c.has(keys{ns: terminating("bank")})

	c.put(keys{ns: object("bank")})
	c.store.members["a"] = intercepted{c.store.members["a"], func() error {
		_, err := c.client.Delete(t.Context(), secret)
		return err
	}}
	if r, err := p.Apply(t.Context(), c.store, nil, 0); err != nil || !slices.Equal(r.DeletedAgain, []string{secret}) || r.Incomplete() == nil {
		t.Errorf("%+v, %v", r, err)
	}
}

func TestLimitsOfRequests(t *testing.T) {
	t.Parallel()
	large := start(t, func(_ int, c *kvserver.Config) { c.MaxRequestBytes = 4 << 20 })
	small := start(t, func(_ int, c *kvserver.Config) { c.MaxRequestBytes, c.MaxTxnOps = 100<<10, 8 })
	fitting := keys{}
	for i := range 20 {
		fitting[fmt.Sprintf("/a/%02d", i)] = strings.Repeat("x", 40<<10)
	}
	large.put(fitting)
	large.put(keys{"/a/large": strings.Repeat("x", 3<<20)})
	file, selection := large.saveAndEmpty(), Selection{Prefixes: []string{"/a/"}}
	if r, err := large.mustPlan(file, selection).Apply(t.Context(), large.store, nil, 0); err != nil || r.Created != 21 {
		t.Errorf("with a high limit: %+v, %v", r, err)
	}
	_, err := small.mustPlan(file, selection).Apply(t.Context(), small.store, nil, 0)
	if err == nil || !strings.Contains(err.Error(), "after 20 of 21 keys: write /a/large") || !strings.Contains(hint.Of(err), "max-request-bytes") {
		t.Errorf("with a low limit: %v; %s", err, hint.Of(err))
	}
	small.has(fitting)
}
