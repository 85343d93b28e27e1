package diagnosis

import (
	"strings"
	"testing"
	"time"

	"muster/kvserver/report"
	"muster/provision/base/reading"
)

func TestCopyDecidesNoDifference(t *testing.T) {
	differs := on("a", func(h *machine) { h.Hash = reading.Value("2") })
	absent := on("a", func(h *machine) { h.Hash = Reading[string]{} })
	doubts := on("b", func(h *machine) { h.condition.Undecided = true })
	copied := func(name string) accident { return on(name, func(h *machine) { h.condition.Copied = true }) }
	for name, c := range map[string]struct {
		accidents []accident
		where     string
	}{
		"a copy makes the majority":    {[]accident{differs, copied("c")}, Cluster},
		"the copy differs":             {[]accident{differs, copied("a")}, "a"},
		"the other version is away":    {[]accident{absent, doubts, copied("c")}, Cluster},
		"a witness has returned since": {[]accident{differs, doubts}, "a"},
		"all are equal by now":         {[]accident{doubts, copied("a"), copied("c")}, ""},
	} {
		f, _ := Of(after(3, c.accidents...)).With(DataDiffers).First()
		if f.Where != c.where || f.Blocks != (c.where == Cluster) {
			t.Errorf("%s: %+v", name, f)
		}
	}
}

func TestBackupThatWasNeverVerified(t *testing.T) {
	for name, c := range map[string]struct {
		running      time.Duration
		unread, want bool
	}{
		"just started":   {running: time.Minute},
		"for long":       {running: 2 * time.Hour, want: true},
		"metrics unread": {running: 2 * time.Hour, unread: true},
	} {
		o := healthy(3)
		o.backup = &Backup{Every: 10 * time.Second, Complete: o.Now, Started: o.Now.Add(-c.running)}
		if c.unread {
			fail(&o.machines[1].Metrics)
		}
		found := Of(o.evidence()).With(BackupBroken)
		if got := len(found) == 1 && strings.Contains(found[0].What, "never been verified"); got != c.want {
			t.Errorf("%s: %+v", name, found)
		}
	}
}

func TestSkippedChecksAreWarnings(t *testing.T) {
	o := healthy(3)
	o.backup = &Backup{Every: 10 * time.Second, Complete: o.Now, Verified: o.Now, Started: o.Now, CheckSkipped: "a: the disk is small"}
	o.machines[1].condition.CheckSkipped = "a hash is late"
	for code, reason := range map[Code]string{BackupBroken: "the disk is small", NotRead: "a hash is late"} {
		if found := Of(o.evidence()).With(code); len(found) != 1 || !found[0].Warning || !strings.Contains(found[0].What, reason) {
			t.Errorf("%s: %+v", code, found)
		}
	}
}

func TestBackupErrorIsThatOfTheLeader(t *testing.T) {
	e := Evidence{Setup: Setup{BackupTo: "s3://bucket"}, Hosts: []Host{
		{Condition: reading.Value(report.Condition{Member: "a", Leader: "a", BackupError: "expired", BackupHint: "renew"})},
		{Condition: reading.Value(report.Condition{Member: "b", Leader: "a", BackupError: "earlier"})},
	}}
	if b := e.Backup(); b.Error != "expired" || b.Hint != "renew" {
		t.Errorf("%+v", b)
	}
}
