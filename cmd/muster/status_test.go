package main

import (
	"strings"
	"testing"
	"time"

	"muster/provision"
)

func TestBackupTextOfAMemberThatIsAway(t *testing.T) {
	at := time.Date(2026, 3, 4, 5, 6, 7, 0, time.Local)
	answers, away := provision.MemberStatus{ServerRelease: "0.5.0"}, provision.MemberStatus{}
	for name, test := range map[string]struct {
		verified time.Time
		second   provision.MemberStatus
		want     string
	}{
		"all members answer":       {second: answers, want: ", not verified yet"},
		"the verifier may be away": {second: away, want: ", last verification unknown"},
		"the verifier answers":     {verified: at, second: away, want: ", verified 2026-03-04 05:06:07"},
	} {
		got := backupText(provision.Status{
			Members: []provision.MemberStatus{answers, test.second},
			Backups: &provision.BackupStatus{Complete: at, Verified: test.verified},
		})
		if !strings.HasSuffix(got, test.want) {
			t.Errorf("%s: got %q, want the end %q", name, got, test.want)
		}
	}
}

func TestBackupTextHasTheAge(t *testing.T) {
	for age, want := range map[time.Duration]string{0: "", 16 * time.Minute: " (16 min ago)", 5 * time.Hour: " (5 h ago)", 80 * time.Hour: " (3 days ago)"} {
		at := time.Now().Add(-age)
		if got := backupText(provision.Status{Backups: &provision.BackupStatus{Complete: at}}); !strings.Contains(got, at.Format(timeFormat)+want+",") {
			t.Errorf("after %v: %s", age, got)
		}
	}
}

func TestStatusNamesThePageForEmergencies(t *testing.T) {
	for verdict, want := range map[provision.Verdict]bool{
		{Writes: "yes"}:                        false,
		{Writes: "yes", Kubernetes: "yes"}:     false,
		{Writes: "yes", Kubernetes: "no"}:      true,
		{Writes: "yes", Kubernetes: "unknown"}: true,
		{Writes: "no"}:                         true,
		{Writes: "unknown"}:                    true,
	} {
		var out strings.Builder
		printStatus(&out, provision.Status{Verdict: &verdict}, false)
		if got := strings.Contains(out.String(), "docs/cluster-down.md"); got != want {
			t.Errorf("%+v: the page is named: %v, want %v", verdict, got, want)
		}
	}
}
