package keyhistory

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"muster/provision/archive"
	"muster/provision/base/keyname"
)

// replay reads a script of encrypted writes, one per second: +KEY creates, =KEY changes and -KEY
// deletes. "wait" takes an hour.
func replay(script string) changeReader {
	return func(key string, withRelated bool) []archive.KeyChanges {
		var changes []archive.Change
		related := followed(key)[0].Related
		for i, step := range strings.Fields(script) {
			at, kind := stepTime(script, i), map[byte]string{'+': archive.Created, '=': archive.Changed, '-': archive.Deleted}[step[0]]
			if name := "/k8s/" + step[1:]; name == key {
				changes = append(changes, archive.Change{Time: at, Revision: int64(i + 1), Kind: kind, Value: []byte("k8s:enc:aesgcm:v1:one:x")})
			} else if withRelated && len(changes) > 0 && regexp.MustCompile(related).MatchString(name) {
				if a := &changes[len(changes)-1].Related; kind == archive.Created {
					a.LastCreation = at
				} else if a.LastDeletion = at; a.FirstDeletion.IsZero() {
					a.FirstDeletion = at
				}
			}
		}
		return []archive.KeyChanges{{Changes: changes}}
	}
}

func stepTime(script string, i int) time.Time {
	return time.Unix(int64(i+3600*strings.Count(strings.Join(strings.Fields(script)[:i], " "), "wait")), 0)
}

func TestStartOfAnEncryptedDeletion(t *testing.T) {
	expand := strings.NewReplacer("N", "namespaces/n", "S", "secrets/n/s", "W", "a.b/ws/n/w", "D",
		"apiextensions.k8s.io/customresourcedefinitions/ws.a.b").Replace
	const namespace = "--namespace n --dependents --etcd-prefix /k8s/"
	for _, c := range []struct{ key, before, deletion, flags string }{
		{"N", "+N +S", "=N -S =N -N", namespace},
		{"N", "+N =N +S1 +S2 -S1 +W =N", "=N -S2 =N wait -W =N -N", namespace},
		{"N", "+N +S1 +S2 =N wait -S1 wait", "=N wait -S2 =N -N", namespace},
		{"N", "+N +S =N -S -N +N +W", "=N -W =N -N +N", namespace},
		{"S", "+N +S", "=N -S =N -N", namespace},
		{"S", "+N +S =S", "-S +W =N -W -N", "--key /k8s/S --dependents"},
		{"D", "+D =D +W", "=D =D -W -D", "--key /k8s/D --prefix /k8s/a.b/ws/ --dependents"},
		{"D", "+D =D wait", "=D =D -D", "--key /k8s/D --prefix /k8s/a.b/ws/ --dependents"},
	} {
		script := expand(c.before + " " + c.deletion)
		h, err := replay(script).withDeletion(keyname.Layout{"/k8s/"}, "/k8s/"+expand(c.key), "")
		if err != nil {
			t.Fatal(err)
		}
		want := stepTime(script, len(strings.Fields(c.before))).Add(-time.Millisecond)
		if flags := strings.Join(h.Restore.Flags(), " "); !h.BeforeDeletion.Time.Equal(want) || flags != expand(c.flags) {
			t.Errorf("%+v: %s, off by %v", c, flags, h.BeforeDeletion.Time.Sub(want))
		}
	}
}

// A script that begins with a change stands for a snapshot that has the key.
func TestSearchGoesBackToTheFirstStep(t *testing.T) {
	expand := strings.NewReplacer("N", "namespaces/n", "S", "secrets/n/s", "P", "pods/n/p").Replace
	for _, c := range []struct {
		key, script string
		enough      bool
	}{
		{"S", "=N =S", false},
		{"S", "=N =S -S", true},
		{"S", "=N =S -S =N -N", false},
		{"S", "=N =S +P wait =N -S -P =N -N", true},
		{"P", "=N =P -P", false},
		{"P", "=N =P =P wait =P -P", true},
		{"N", "+N +S =N -S -N", true},
	} {
		if got := replay(expand(c.script)).isEnough(keyname.Layout{"/k8s/"}, "/k8s/"+expand(c.key)); got != c.enough {
			t.Errorf("%+v: %v", c, got)
		}
	}
}

func TestStateBeforeAnEdit(t *testing.T) {
	// Each word has the spec and the status of a value, or is a deletion.
	for script, edit := range map[string]int{"a1": 0, "a1 a2": 0, "a1 b1": 1, "a1 b1 b2 c2 c3 c4": 3, "a1 b1 -": 0} {
		var changes []archive.Change
		for i, word := range strings.Fields(script) {
			c := archive.Change{Time: time.Unix(int64(i), 0), Kind: archive.Deleted}
			if word != "-" {
				c.Kind, c.Value = archive.Changed, fmt.Appendf(nil, `{"metadata":{"uid":"u"},"spec":%q,"status":%q}`, word[:1], word[1:])
			}
			changes = append(changes, c)
		}
		got := beforeEdit([]archive.KeyChanges{{Changes: changes}})
		if (got != nil) != (edit > 0) || got != nil && !got.Time.Equal(changes[edit].Time.Add(-time.Millisecond)) {
			t.Errorf("%s: got %v, want the state before change %d", script, got, edit)
		}
	}
}
