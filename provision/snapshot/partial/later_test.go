package partial

import (
	"strings"
	"testing"
)

func TestUndoSparesLaterWrites(t *testing.T) {
	t.Parallel()
	const ns, web, pod, secret = "namespaces/n", "deployments/n/web", "pods/n/p", "secrets/n/s"
	with := func(object, field string) string { return strings.TrimSuffix(object, "}") + "," + field + "}" }
	deployment := func(replicas string) string { return typed("apps/v1 Deployment", "web", `"replicas":`+replicas) }
	workload := keys{ns: object("n"), web: deployment("1"), pod: object("p", "web")}
	c := start(t, nil)
	for _, test := range []struct {
		name                  string
		backup, before, later keys
		want                  string // the beginning of the description
	}{
		{
			name: "reset keys", backup: keys{"a": "1", "b": "1", "c": "1"}, before: keys{"a": "2", "b": "2", "c": "2"},
			later: keys{"b": "3", "c": ""},
			want:  "reset a\nleave out b: " + writtenSince + "\nleave out c: " + deletedSince + "\n.\nthe undo keeps what other clients",
		},
		{
			name: "a new status of a reset object", backup: keys{web: deployment("1")}, before: keys{web: deployment("2")},
			later: keys{web: with(deployment("1"), `"status":{"replicas":1}`)}, want: "reset " + web + "\n.",
		},
		{
			name: "an edit of a reset object", backup: keys{web: deployment("1")}, before: keys{web: deployment("2")},
			later: keys{web: deployment("3")}, want: "leave out " + web + ": " + writtenSince,
		},
		{
			name: "the work of controllers", backup: workload,
			later: keys{web: with(deployment("1"), `"status":{}`), pod: with(object("p", "web"), `"spec":{"nodeName":"a"}`)},
			want:  "delete " + ns + "\ndelete " + web + "\ndelete " + pod + "\n.",
		},
		{
			name: "an edit of a created object", backup: workload, later: keys{web: deployment("3")},
			want: "delete " + pod + "\nleave out " + web + ": " + writtenSince + "\nleave out " + ns + ": it contains " + web,
		},
		{
			name: "an edited dependent keeps its owner", backup: keys{web: deployment("1"), secret: object("s", "web")},
			later: keys{secret: with(object("s", "web"), `"data":{}`)},
			want:  "leave out " + secret + ": " + writtenSince + "\nleave out " + web + ": it owns " + secret,
		},
		{
			name: "encrypted objects", backup: keys{web: sealed("1", "a"), secret: sealed("1", "a")},
			later: keys{web: sealed("1", "b"), secret: sealed("1", "b")},
			want:  "delete " + web + "\nleave out " + secret + ": " + writtenSince + "\nunverified " + web + ": " + maybeEdited,
		},
	} {
		c.empty()
		c.change(test.backup)
		file := c.saveAndEmpty()
		c.change(test.before)
		undo := c.apply(c.mustPlan(file, Selection{Prefixes: []string{"/"}, Overwrite: true, Unverified: WriteAnyway}))
		c.change(test.later)
		if got := describe(undo(), nil); !strings.HasPrefix(got, test.want) {
			t.Errorf("%s:\n%s\nwant:\n%s", test.name, got, test.want)
		}
	}
}

func TestUndoOfAnUndoSparesANewKey(t *testing.T) {
	t.Parallel()
	c := start(t, nil)
	c.change(keys{"a": "old"})
	redo := c.apply(c.apply(c.mustPlan(c.saveAndEmpty(), Selection{Prefixes: []string{"/"}}))())
	c.change(keys{"a": "new"})
	c.apply(redo())
	c.has(inRegistry(keys{"a": "new"}))
}

func TestEntryWithoutADigest(t *testing.T) {
	e := entry{Action: Reset, Revision: 5}
	for revision, want := range map[int64]string{5: "", 6: maybeEdited} {
		now := &version{created: 1, revision: revision}
		now.UID = "u"
		if got := e.laterWrite(now); got != want {
			t.Errorf("at revision %d: got %q, want %q", revision, got, want)
		}
	}
}
