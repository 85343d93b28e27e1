package actual

import (
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/provision/base/section"
)

func mustParse(t *testing.T, lines string, failing ...string) Facts {
	t.Helper()
	f, err := parseText(lines, time.Unix(0, 0), time.Unix(1, 0), failing...)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func TestMissingMount(t *testing.T) {
	for name, c := range map[string]struct{ mount, fstab, recorded, want string }{
		"root disk":                {"/", "", "/", ""},
		"record of an old release": {"/", "", "", ""},
		"mounted":                  {"/srv/a", "/srv /srv/a", "/srv/a", ""},
		"moved to its own disk":    {"/srv/a", "", "/", ""},
		"moved to another disk":    {"/srv", "", "/srv2", ""},
		"df cannot tell":           {"", "/srv", "", ""},
		"by the record":            {"/", "", "/srv", "/srv"},
		"by fstab":                 {"/srv", "/srv /srv/a", "", "/srv/a"},
	} {
		f := Facts{DataMount: c.mount, Record: Record{DataMount: c.recorded}}
		if f.findMissingMount(strings.Fields(c.fstab)); f.MissingMount != c.want || f.DataUnmounted != (c.want != "") {
			t.Errorf("%s: unmounted %v at %q, want %q", name, f.DataUnmounted, f.MissingMount, c.want)
		}
	}
}

func TestParseData(t *testing.T) {
	f := mustParse(t, "@member\n{\n  \"removed\": true\n}\n@aside /a.replaced-1\n12\t/a.replaced-1\n")
	if want := []AsideData{{"/a.replaced-1", 12 << 10}}; !slices.Equal(f.Aside, want) {
		t.Errorf("aside %v, want %v", f.Aside, want)
	}
	if f.MemberFile != `{"removed": true}` || !f.Removed {
		t.Errorf("member file %q, removed %v", f.MemberFile, f.Removed)
	}
}

func TestDataExistsAlthoughItsSizeIsUnknown(t *testing.T) {
	const text = "@restrictions data\n,rw, /a\n@disks\n@real-path\n/a\n@aside /a.replaced-1\n@working /a.restoring\n"
	if f := mustParse(t, text, "disks", "aside", "working"); len(f.Aside) != 1 || f.WorkingBytes == 0 || !f.DataIsMountPoint {
		t.Errorf("%+v", f)
	}
}

func TestMountsBehindLinks(t *testing.T) {
	dir, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	const machine = `mkdir -p ssd etc/systemd/system; ln -s ssd near; ln -s "$PWD/gone/etcd" far
printf '%s\n' "LABEL=a $PWD/ssd/ ext4 nofail" "LABEL=b $PWD/spare ext4 noauto" >etc/fstab
echo "Where=$PWD/gone" >etc/systemd/system/gone.mount
for datadir in "$PWD/near/data" "$PWD/far/data" "$PWD/spare/data" "$PWD/ssd2"; do
	echo "<$(planned_mounts "$(real_path "$datadir")")>"
done`
	cmd := exec.Command("sh", "-c", section.Functions+strings.ReplaceAll(pathFunctions, " /etc/", " etc/")+machine)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if got := strings.ReplaceAll(string(out), dir, ""); err != nil || got != "</ssd>\n</gone>\n<>\n<>\n" {
		t.Errorf("got %q, %v", got, err)
	}
}
