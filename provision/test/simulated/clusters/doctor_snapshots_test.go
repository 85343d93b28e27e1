package clusters

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestDoctorFindsOverdueSnapshots(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.load("backup: {schedule: daily}\n")
	l.mustApply()
	age := func(dir, pattern string, by time.Duration) {
		files, _ := filepath.Glob(filepath.Join(l.hosts[0].Path(dir), pattern))
		for _, file := range files {
			if err := os.Chtimes(file, time.Time{}, time.Now().Add(-by)); err != nil {
				t.Fatal(err)
			}
		}
	}
	expect := func(when string, want ...string) {
		t.Helper()
		var codes []string
		findings := l.doctor().Findings
		for _, f := range findings {
			if strings.Contains(f.What, "snapshot") {
				codes = append(codes, f.Code)
			}
		}
		if !slices.Equal(codes, want) {
			t.Errorf("%s: %+v, want %q", when, findings, want)
		}
	}
	expect("after the installation")
	age("/etc/systemd/system", "musterd-backup.*", 72*time.Hour)
	l.sh(0, "systemctl daemon-reload; echo other >/var/backups/muster/test-2-20260101T000000Z-r1.db")
	expect("with only the snapshot of another cluster", "snapshot-missing")
	l.sh(0, "systemctl start musterd-backup.service")
	age("/var/backups/muster", "*", 25*time.Hour)
	expect("while the next one may be running")
	age("/var/backups/muster", "*", 27*time.Hour)
	expect("after that", "snapshot-old")
}
