package templates

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/coreos/go-systemd/v22/unit"

	"muster/kvserver/test/support/tier"
)

// A disk with nofail or _netdev in fstab may be mounted late or never. A service that
// does not wait for it writes to the empty directory below the mount point.
func TestServicesWaitForTheirDisk(t *testing.T) {
	member := func(dataDir string) func() ([]byte, error) {
		u := exampleUnit()
		u.Binary, u.DataDir, u.Writes = "/bin/true", dataDir, []string{"/mnt/archive"}
		return u.Render
	}
	backup := exampleBackup()
	backup.Program = "/bin/true"
	for name, c := range map[string]struct {
		render     func() ([]byte, error)
		mountPoint string
		waits      bool
	}{
		"default data directory":          {member("/var/lib/muster"), "/var/lib/muster", true},
		"data directory is a mount point": {member("/srv/muster"), "/srv/muster", true},
		"data directory is below one":     {member("/mnt/fast-disk/muster"), "/mnt/fast-disk", true},
		"scheduled snapshots":             {backup.RenderService, backup.Directory, true},
		// A member must not stop because the disk of its backups is missing.
		"continuous backup": {member("/srv/muster"), "/mnt/archive", false},
	} {
		t.Run(name, func(t *testing.T) {
			service, err := c.render()
			if err != nil {
				t.Fatal(err)
			}
			got := dependenciesOnMount(t, service, c.mountPoint)
			if waits := slices.Contains(got, "Requires") && slices.Contains(got, "After"); waits != c.waits || !c.waits && len(got) > 0 {
				t.Errorf("the dependencies on %s are %q, want Requires and After: %v", c.mountPoint, got, c.waits)
			}
		})
	}
}

// dependenciesOnMount returns the kinds of dependency that systemd gives a service on a
// host that mounts a disk at mountPoint.
func dependenciesOnMount(t *testing.T, service []byte, mountPoint string) []string {
	t.Helper()
	dir, mount := t.TempDir(), unit.UnitNamePathEscape(mountPoint)+".mount"
	for name, text := range map[string][]byte{
		"tested.service": service,
		mount:            []byte("[Mount]\nWhat=/dev/sdb\nWhere=" + mountPoint + "\nOptions=nofail\n"),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	verify := exec.Command(tier.Need(t, "systemd-analyze"), "verify", "--man=no", filepath.Join(dir, "tested.service"))
	// At this level systemd prints the loaded unit.
	verify.Env = append(os.Environ(), "SYSTEMD_LOG_LEVEL=debug")
	out, err := verify.Output()
	if err != nil || !strings.Contains(string(out), "Unit tested.service") {
		t.Fatalf("systemd-analyze verify did not print the unit: %v\n%s", err, out)
	}
	var kinds []string
	for line := range strings.Lines(string(out)) {
		if words := strings.Fields(line); len(words) > 1 && words[1] == mount {
			kinds = append(kinds, strings.TrimSuffix(words[0], ":"))
		}
	}
	return kinds
}
