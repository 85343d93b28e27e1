package partial

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/kvserver"
)

// typed returns an object with a type such as "v1 Secret", and the fields of its spec.
func typed(of, uid, spec string) string {
	version, kind, _ := strings.Cut(of, " ")
	return fmt.Sprintf(`{"apiVersion":%q,"kind":%q,"metadata":{"uid":%q},"spec":{%s}}`, version, kind, uid, spec)
}

func claim(uid, volume string) string {
	return typed("v1 PersistentVolumeClaim", uid, `"volumeName":"`+volume+`"`)
}

func volume(claimUID string) string {
	return typed("v1 PersistentVolume", "v", `"claimRef":{"namespace":"n","name":"c","uid":"`+claimUID+`"}`)
}

func sealed(key, text string) string { return "k8s:enc:aescbc:v1:" + key + ":" + text }

func inRegistry(all keys) keys {
	prefixed := keys{}
	for key, value := range all {
		prefixed["/registry/"+key] = value
	}
	return prefixed
}

// change deletes the keys with an empty value, and puts the others.
func (c *cluster) change(all keys) {
	for key, value := range inRegistry(all) {
		op := clientv3.OpPut(key, value)
		if value == "" {
			op = clientv3.OpDelete(key)
		}
		_, err := c.client.Do(c.t.Context(), op)
		check(c.t, err)
	}
}

func TestRules(t *testing.T) {
	t.Parallel()
	const (
		pvc, pv, secret, account = "persistentvolumeclaims/n/c", "persistentvolumes/v", "secrets/n/s", "serviceaccounts/n/a"
		crd, set                 = "apiextensions.k8s.io/customresourcedefinitions/ws.a.b", "statefulsets/n/s"
		token                    = `{"apiVersion":"v1","kind":"Secret","type":"kubernetes.io/service-account-token","metadata":{"uid":"s",` +
			`"annotations":{"kubernetes.io/service-account.name":"a","kubernetes.io/service-account.uid":"a"}}}`
	)
	definition := func(version string) string {
		return typed("apiextensions.k8s.io/v1 CustomResourceDefinition", "d", `"group":"a.b","versions":[{"name":"`+version+`"}]`)
	}
	scaled := func(replicas string) string {
		return typed("apps/v1 StatefulSet", "s", `"persistentVolumeClaimRetentionPolicy":{"whenScaled":"Delete"},"replicas":`+replicas)
	}
	const web, slice, endpoints, job, helm = "services/specs/n/w", "endpointslices/n/w-1", "services/endpoints/n/w", "jobs/n/j", "secrets/n/sh.helm.release.v1.r.v"
	with := func(value, field string) string { return "{" + field + "," + value[1:] }
	running := typed("batch/v1 Job", "j", "")
	complete := with(running, `"status":{"conditions":[{"type":"Complete","status":"True"}]}`)
	c := start(t, nil)
	for want, states := range map[string][]keys{ // the backup, and the changes after it
		"another object, which uses persistentvolumes/new":    {{pvc: claim("1", "old")}, {pvc: claim("2", "new")}},
		slice + ": a controller derives it":                   {{web: object("w"), slice: object("e", "w")}, {slice: with(object("e", "w"), `"a":1`)}},
		"reset " + slice:                                      {{slice: object("e")}, {slice: with(object("e"), `"a":1`)}},
		endpoints + ": a controller derives it":               {{web: typed("v1 Service", "w", `"selector":{"a":"b"}`), endpoints: object("e")}, {endpoints: with(object("e"), `"a":1`)}},
		"reset " + endpoints:                                  {{web: typed("v1 Service", "w", ""), endpoints: object("e")}, {endpoints: with(object("e"), `"a":1`)}},
		"the cluster has every selected key":                  {{job: running}, {job: complete}},
		job + ": it may have finished":                        {{"namespaces/n": object("n"), job: running}, {job: ""}},
		"create " + job:                                       {{"namespaces/n": object("n"), job: complete}, {job: ""}},
		helm + "1: Helm has changed":                          {{helm + "1": sealed("1", "deployed")}, {helm + "1": sealed("1", "superseded"), helm + "2": sealed("1", "deployed")}},
		helm + "2: Helm has changed":                          {{helm + "2": object("2")}, {helm + "2": "", helm + "12": object("12")}},
		"create " + helm + "2":                                {{helm + "1": object("1"), helm + "2": object("2")}, {helm + "2": ""}},
		"could release":                                       {{pvc: claim("1", "")}, {pvc: claim("1", "v")}},
		"another UID, so Kubernetes would delete it":          {{pvc: claim("1", "v"), pv: volume("1")}, {pvc: claim("2", "new"), pv: ""}},
		"now belongs to another claim":                        {{pvc: claim("1", "v"), pv: volume("1")}, {pvc: "", pv: volume("2")}},
		"create " + pvc + ", create " + pv:                    {{pvc: claim("1", "v"), pv: volume("1")}, {pvc: "", pv: ""}},
		"would delete the claims":                             {{set: scaled("1")}, {set: scaled("3")}},
		"create " + account + ", create " + secret:            {{secret: token, account: object("a")}, {secret: "", account: ""}},
		"leave out " + secret + ": " + account + " was":       {{secret: token, account: object("a")}, {secret: "", account: object("a#2")}},
		"no longer has a.b/v1":                                {{crd: definition("v1"), "a.b/ws/w": typed("a.b/v1 W", "w", "")}, {crd: definition("v2"), "a.b/ws/w": ""}},
		"records the addresses":                               {{portTable: "old"}, {portTable: "new"}},
		"creates such objects itself":                         {{"namespaces/n": object("n"), set: object("s"), "pods/n/s-0": object("p", "s")}, {"pods/n/s-0": ""}},
		"reset " + secret + "\n.":                             {{secret: sealed("1", "a")}, {secret: sealed("1", "b")}},
		"leave out " + secret + ": it was created again":      {{secret: sealed("1", "a")}, {secret: ""}, {secret: sealed("1", "b")}},
		"unverified " + secret + ": it is encrypted with aes": {{secret: sealed("1", "a")}, {secret: "", "secrets/m/s": sealed("2", "b")}},
		"unverified " + secret + ": it is not encrypted":      {{secret: object("s")}, {secret: "", "secrets/m/s": sealed("2", "b")}},
		"another Kubernetes cluster has encrypted it":         {{secret: sealed("1", "a"), "namespaces/kube-system": object("1")}, {secret: "", "secrets/m/s": sealed("1", "b"), "namespaces/kube-system": object("2")}},
		"services/specs/m/b may have got":                     {{"services/specs/n/a": sealed("1", "a")}, {"services/specs/n/a": "", "services/specs/m/b": sealed("1", "b")}},
		"nothing is written: the cluster has every":           {{secret: object("s")}},
	} {
		c.empty()
		c.change(states[0])
		file := c.save()
		for _, changes := range states[1:] {
			c.change(changes)
		}
		p := c.mustPlan(file, Selection{Prefixes: []string{"/"}, Overwrite: true})
		if got := describe(p, nil); !strings.Contains(got, want) || strings.Contains(got, "unverified") != (p.Refusal() != nil) {
			t.Errorf("%s\nrefusal: %v\nwant %q", got, p.Refusal(), want)
		}
	}
}

func TestAddressesAreReservedAndCheckedAgain(t *testing.T) {
	t.Parallel()
	const a, b = "services/specs/n/a", "services/specs/n/b"
	c, value := start(t, nil), typed("v1 Service", "a", `"ports":[{"nodePort":30001}]`)
	c.change(keys{a: value})
	file := c.saveAndEmpty()
	c.change(keys{portTable: `{"data":"AQ==","range":"30000-32767"}`})
	p := c.mustPlan(file, Selection{Prefixes: []string{"/"}})
	c.change(keys{b: value})
	if _, err := p.Apply(t.Context(), c.store, nil, 0); err == nil {
		t.Error("no error for a port that was taken after the list")
	}
	c.change(keys{b: ""})
	c.apply(p)
	c.has(inRegistry(keys{a: value, portTable: `{"data":"Aw==","range":"30000-32767"}`}))
}

// apply returns a function that plans the undo.
func (c *cluster) apply(p *Plan) (undo func() *Plan) {
	c.t.Helper()
	before := c.save()
	journal, err := NewJournal(p, filepath.Dir(before), before)
	check(c.t, err)
	r, err := p.Apply(c.t.Context(), c.store, journal, 0)
	check(c.t, err)
	check(c.t, r.Incomplete())
	return func() *Plan {
		read, err := ReadJournal(journal.Path)
		check(c.t, err)
		source, err := read.Source(c.t.Context(), before, Refuse)
		check(c.t, err)
		p, err := NewPlan(c.t.Context(), source, c.store)
		check(c.t, err)
		return p
	}
}

func TestUndo(t *testing.T) {
	t.Parallel()
	c := start(t, nil)
	staying := keys{"namespaces/n": object("n"), "statefulsets/n/s": object("s"), "persistentvolumeclaims/n/c": object("c", "s"), "deployments/n/adopter": object("adopter")}
	c.change(staying)
	c.change(keys{"namespaces/m": object("m"), "deployments/m/d": object("d"), "reset": "old", "\xff": "old", "later": "old"})
	file := c.saveAndEmpty()
	c.change(keys{"reset": "new", "replicasets/n/r": object("r")})
	undo := c.apply(c.mustPlan(file, Selection{Prefixes: []string{"/"}, Overwrite: true}))
	c.change(keys{"later": "new", "replicasets/m/r": object("r#m", "d"), "replicasets/n/r": object("r", "adopter")})
	restored := c.all()

	redo := c.apply(undo())
	staying["reset"], staying["later"], staying["replicasets/n/r"] = "new", "new", object("r", "adopter")
	c.has(inRegistry(staying))
	c.apply(redo())
	c.has(restored)
}

// The namespace is written last, so the second run has nothing else to do.
func TestUndoOfARepeatedRestore(t *testing.T) {
	t.Parallel()
	c, dir := start(t, nil), t.TempDir()
	c.change(keys{"namespaces/m": object("m"), "deployments/m/d": object("d")})
	file := c.saveAndEmpty()
	var journal *Journal
	for range 2 {
		p := c.mustPlan(file, Selection{Prefixes: []string{"/"}})
		var err error
		journal, err = NewJournal(p, dir, "")
		check(t, err)
		p.Writes = p.Writes[:1]
		_, err = p.Apply(t.Context(), c.store, journal, 0)
		check(t, err)
	}
	read, err := ReadJournal(journal.Path)
	check(t, err)
	source, err := read.Source(t.Context(), "", Refuse)
	check(t, err)
	undo, err := NewPlan(t.Context(), source, c.store)
	check(t, err)
	c.apply(undo)
	c.has(keys{})
}

func TestOldJournalsArePruned(t *testing.T) {
	dir := t.TempDir()
	for i := range 2 * keptFiles {
		name := filepath.Join(dir, fmt.Sprint(i, journalSuffix))
		check(t, os.WriteFile(name, nil, 0o600))
		if i > 0 {
			check(t, os.Chtimes(name, time.Time{}, time.Now().Add(-2*keptTime)))
		}
	}
	_, err := NewJournal(&Plan{source: &Source{}}, dir, "")
	check(t, err)
	if left, _ := os.ReadDir(dir); len(left) != keptFiles+1 {
		t.Errorf("left are %v, want the newest ones and the young one", left)
	}
}

func TestLargestValuesFromAFileWithoutChecksum(t *testing.T) {
	t.Parallel()
	const limit = 10_000
	c := start(t, func(_ int, c *kvserver.Config) { c.MaxRequestBytes = limit })
	for size := limit - 100; ; size++ {
		if _, err := c.client.Put(t.Context(), fmt.Sprint("/", size), strings.Repeat("x", size)); err != nil {
			break
		}
	}
	want := c.all()
	file := c.saveAndEmpty()
	info, err := os.Stat(file)
	check(t, err)
	check(t, os.Truncate(file, info.Size()-32))
	undo := c.apply(c.mustPlan(file, Selection{Prefixes: []string{"/"}}))
	c.has(want)
	c.apply(undo())
	c.has(keys{})
}
