package provision

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/workstation"
)

var update = flag.Bool("update", false, "write the golden files again")

// The golden file shows which backup each command takes, so that a change of a rule shows its effects.
func TestBackupsForRecordedAccidents(t *testing.T) {
	const file = "testdata/backups.golden"
	accidents, err := os.ReadFile("internal/collector/testdata/accidents.jsonl")
	if err != nil {
		t.Fatal(err)
	}
	var got strings.Builder
	for i, line := range strings.Split(strings.TrimSpace(string(accidents)), "\n") {
		var accident struct{ Evidence diagnosis.Evidence }
		if err := json.Unmarshal([]byte(line), &accident); err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(&got, "%d:\n%s", i+1, backupAnswers(resultOf(accident.Evidence)))
	}
	if *update {
		if err := os.WriteFile(file, []byte(got.String()), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if want, _ := os.ReadFile(file); got.String() != string(want) {
		t.Errorf("the answers differ from %s: run with -update and read the diff", file)
	}
}

func backupAnswers(r *collector.Result) string {
	listed := listOf(r)
	status := backupStatusOf(r)
	status.addNewest(r)
	status.Problems, status.Complete, status.Verified = nil, status.Complete.UTC(), status.Verified.UTC()
	text, _ := json.Marshal(status)
	verified, _ := listed.NewestSnapshot()
	var timelines []string
	for _, span := range r.Catalog().Restorable().Ends().Windows() {
		timelines = append(timelines, span.Name())
	}
	best := diagnosis.Rebuild(r.Evidence, diagnosis.Request{}).Best
	return fmt.Sprintf("  status: %s\n  newest snapshot: %q\n  timelines: %s\n  best sources: %s\n", text, verified.Path, timelines, best)
}

// listOf is ListBackups for recorded evidence.
func listOf(r *collector.Result) *Backups {
	var hosts []workstation.Host
	for _, h := range r.Hosts {
		facts := h.Facts.OrZero()
		record := actual.Record{ClusterID: facts.ClusterID, Joined: facts.Joined, Replaces: strings.Join(facts.Replaces, ",")}
		hosts = append(hosts, workstation.Host{Name: h.Name, ClientURL: h.ClientURL, Record: record})
	}
	all := r.Catalog()
	for i, e := range all.Entries { // the evidence has no manifests
		m := &all.Entries[i].Manifest
		m.Path, m.File, m.Time, m.ClusterID, m.Revision = e.Name, e.Name, e.Time, e.Cluster, e.Revision
	}
	return backupsOf(all, currentCluster(r.Ledger.OrZero(), hosts))
}

func resultOf(e diagnosis.Evidence) *collector.Result {
	return &collector.Result{Evidence: e, Findings: diagnosis.Of(e)}
}
