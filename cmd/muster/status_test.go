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
