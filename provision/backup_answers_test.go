package provision

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"muster/provision/archive"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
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
		var accident struct{ Evidence collector.Evidence }
		if err := json.Unmarshal([]byte(line), &accident); err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(&got, "%d:\n%s", i+1, backupAnswers(accident.Evidence.Result()))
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
	serving := ""
	listed := Backups{Saved: r.Workstation.Snapshots}
	var joined time.Time
	for _, h := range r.Hosts {
		serving = cmp.Or(serving, h.Member.ClusterID)
		if h.ClusterID != "" && !h.Joined.Before(joined) {
			listed.ClusterID, joined = h.ClusterID, h.Joined
		}
	}
	listed.ClusterID = cmp.Or(listed.ClusterID, r.Ledger.ClusterID)
	status := backupStatusOf(r)
	status.addSnapshots(r, serving)
	status.Problems, status.Complete, status.Verified = nil, status.Complete.UTC(), status.Verified.UTC()
	text, _ := json.Marshal(status)
	verified, _ := listed.NewestSnapshot()
	var timelines []string
	for _, span := range archive.Candidates(archive.Restorable(r.Spans()), time.Time{}) {
		timelines = append(timelines, span.Name())
	}
	best := diagnosis.Rebuild(r.Observation, diagnosis.Request{}).Best
	return fmt.Sprintf("  status: %s\n  newest snapshot: %q\n  timelines: %s\n  best sources: %s\n", text, verified.Path, timelines, best)
}
