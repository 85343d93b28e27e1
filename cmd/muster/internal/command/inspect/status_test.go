package inspect

import (
	"strings"
	"testing"
	"time"

	"muster/cmd/muster/internal/backups"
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

func TestBackupTextSaysWhereTheNewestIs(t *testing.T) {
	now := time.Now()
	earlier := now.Add(-20 * time.Second)
	for want, b := range map[string]provision.BackupStatus{
		"just now, only on the hosts; off the hosts: just now": {OnHosts: now, OnWorkstation: earlier},
		"just now, off the hosts, on this workstation":         {OnHosts: earlier, OnWorkstation: now},
		"just now, in the backup location":                     {OnWorkstation: earlier, InLocation: now},
		"only on the hosts; off the hosts: 5 h ago":            {OnHosts: now, InLocation: now.Add(-5 * time.Hour)},
		"newest backup: unknown; not checked: c0, s3://b":      {Unread: []string{"c0", "s3://b"}},
		", off the hosts":                 {OnHosts: now, Complete: earlier, Periodic: true},
		", off the hosts only if /mnt is": {Complete: now, Periodic: true, Directory: "/mnt"},
	} {
		if got := backupText(provision.Status{Backups: &b}); !strings.HasSuffix(got, want) {
			t.Errorf("%+v: %q, want the end %q", b, got, want)
		}
	}
}

func TestBackupTextHasTheAge(t *testing.T) {
	for age, want := range map[time.Duration]string{0: "", 16 * time.Minute: " (16 min ago)",
		5 * time.Hour: " (5 h ago)", 80 * time.Hour: " (3 days ago)"} {
		at := time.Now().Add(-age)
		if got := backupText(provision.Status{Backups: &provision.BackupStatus{Complete: at}}); !strings.Contains(got,
			at.Format(backups.TimeFormat)+want+",") {
			t.Errorf("after %v: %s", age, got)
		}
	}
}

func TestStatusNamesThePageForEmergencies(t *testing.T) {
	for name, c := range map[string]struct {
		verdict provision.Verdict
		disk    int64
		command string
		want    bool
	}{
		"a minority is away":        {provision.Verdict{Writes: "yes"}, 0, "status", false},
		"the members are stopped":   {provision.Verdict{Writes: "no"}, 1, "apply", false},
		"a kube-apiserver is down":  {provision.Verdict{Writes: "yes", Kubernetes: "no"}, 1, "logs", false},
		"the majority is away":      {provision.Verdict{Writes: "unknown"}, 0, "status", true},
		"the data is lost":          {provision.Verdict{Writes: "no"}, 1, "restore", true},
		"Kubernetes has no objects": {provision.Verdict{Writes: "yes", Kubernetes: "no"}, 1, "restore", true},
	} {
		var out strings.Builder
		printEmergencyPage(&out, provision.Status{
			Verdict: &c.verdict, Members: []provision.MemberStatus{{DiskSize: c.disk}}, Findings: []provision.Finding{{Command: c.command}},
		})
		if got := strings.Contains(out.String(), "docs/cluster-down.md"); got != c.want {
			t.Errorf("%s: the page is named: %v, want %v", name, got, c.want)
		}
	}
}
