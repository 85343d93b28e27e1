package workstation

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"muster/provision/inventory"
)

func load(t *testing.T, dir, name string) *inventory.Cluster {
	t.Helper()
	text := "cluster: " + name + "\npki: {dir: shared}\ncontrollers:\n  - address: 192.0.2.1\n"
	cluster, _, err := inventory.Load(filepath.Join(dir, "inventory.yaml"), strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	return cluster
}

func TestUpdatesDoNotLoseEachOther(t *testing.T) {
	dir := t.TempDir()
	one, other := load(t, dir, "one"), load(t, dir, "other")
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			if err := Update(one, func(e *Ledger) { e.Revision++ }); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	for cluster, want := range map[*inventory.Cluster]int64{one: 8, other: 0} {
		if e, err := ReadLedger(cluster); err != nil || e.Revision != want {
			t.Errorf("%s: %+v, %v; want revision %d", cluster.Name, e, err, want)
		}
	}
}

func TestFilesThatCannotBeRead(t *testing.T) {
	for text, replaced := range map[string]bool{`{"format":`: true, `{}`: true, `{"format":2,"revision":"x"}`: false} {
		cluster := load(t, t.TempDir(), "one")
		if err := os.Mkdir(Dir(cluster), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(LedgerPath(cluster), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := ReadLedger(cluster); err == nil {
			t.Errorf("%s was read", text)
		}
		if err := Update(cluster, func(*Ledger) {}); (err == nil) != replaced {
			t.Errorf("update of %s: %v", text, err)
		}
	}
}

func TestAnotherClusterKeepsOnlyWhatOutlivesOne(t *testing.T) {
	now := time.Unix(100, 0).UTC()
	gone, reused := Member{"a", "m0", "https://m0"}, Member{"a", "m1", "https://m1"}
	e := Ledger{ClusterID: "a", History: "1", Lineage: "text"}
	e.Saw("a", 50, now)
	e.Saw("a", 40, now)
	if e.Lineage != "text" || e.Reached != 50 {
		t.Errorf("the same cluster: %+v", e)
	}
	e.Replace([]string{"a", "a"}, []Member{gone, reused})
	e.Saw("b", 7, now)
	members := []Member{{"b", "new", "https://m1"}}
	e.Verified(members)
	want := Ledger{ClusterID: "b", Reached: 7, Seen: now, Since: now, Members: members, Revision: 50, Replaced: []string{"a"}, LeftBehind: []Member{gone}}
	if !reflect.DeepEqual(e, want) {
		t.Errorf("%+v, want %+v", e, want)
	}
}
