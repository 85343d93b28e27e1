package diagnosis

import (
	"strings"
	"testing"
	"time"
)

func TestCopyDecidesNoDifference(t *testing.T) {
	differs := on("a", func(h *Host) { h.Member.Hash = "2" })
	absent := on("a", func(h *Host) { h.Member.Hash = "" })
	doubts := on("b", func(h *Host) { h.Member.Undecided = true })
	copied := func(name string) accident { return on(name, func(h *Host) { h.Member.Copied = true }) }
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
		o := after(3)
		o.Backup = &Backup{Every: 10 * time.Second, Complete: o.Now, Started: o.Now.Add(-c.running), VerifierUnread: c.unread}
		found := Of(o).With(BackupBroken)
		if got := len(found) == 1 && strings.Contains(found[0].What, "never been verified"); got != c.want {
			t.Errorf("%s: %+v", name, found)
		}
	}
}

func TestSkippedChecksAreWarnings(t *testing.T) {
	o := after(3)
	o.Backup = &Backup{Every: 10 * time.Second, Complete: o.Now, Verified: o.Now, Started: o.Now, CheckSkipped: "a: the disk is small"}
	o.Hosts[1].Member.CheckSkipped = "a hash is late"
	for code, reason := range map[Code]string{BackupBroken: "the disk is small", NotRead: "a hash is late"} {
		if found := Of(o).With(code); len(found) != 1 || !found[0].Warning || !strings.Contains(found[0].What, reason) {
			t.Errorf("%s: %+v", code, found)
		}
	}
}
