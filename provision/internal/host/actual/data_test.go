package actual

import (
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

func mustParse(t *testing.T, lines string) Facts {
	t.Helper()
	f, err := parseFacts("clock|1\n"+lines+"clock|2\n", time.Unix(0, 0), time.Unix(1, 0))
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func TestMissingMount(t *testing.T) {
	for name, c := range map[string]struct{ lines, want string }{
		"root disk":                {"mount|/\nrecord|{\"dataMount\":\"/\"}\n", ""},
		"record of an old release": {"mount|/\nrecord|{}\n", ""},
		"mounted":                  {"mount|/srv/a\nfstab|/srv\nfstab|/srv/a\nrecord|{\"dataMount\":\"/srv/a\"}\n", ""},
		"moved to its own disk":    {"mount|/srv/a\nrecord|{\"dataMount\":\"/\"}\n", ""},
		"moved to another disk":    {"mount|/srv\nrecord|{\"dataMount\":\"/srv2\"}\n", ""},
		"df cannot tell":           {"mount|\nfstab|/srv\n", ""},
		"by the record":            {"mount|/\nrecord|{\"dataMount\":\"/srv\"}\n", "/srv"},
		"by fstab":                 {"mount|/srv\nfstab|/srv\nfstab|/srv/a\n", "/srv/a"},
	} {
		if f := mustParse(t, c.lines); f.MissingMount != c.want || f.DataUnmounted != (c.want != "") {
			t.Errorf("%s: unmounted %v at %q, want %q", name, f.DataUnmounted, f.MissingMount, c.want)
		}
	}
}

func TestParseData(t *testing.T) {
	f := mustParse(t, "member|{\nmember|\"removed\": true\nmember|}\naside|/a.replaced-1|12\t/a.replaced-1\naside|/a/a.replaced-2|\n")
	if want := []AsideData{{"/a.replaced-1", 12 << 10}, {"/a/a.replaced-2", 0}}; !slices.Equal(f.Aside, want) {
		t.Errorf("aside %v, want %v", f.Aside, want)
	}
	if f.MemberFile != `{"removed": true}` || !f.Removed {
		t.Errorf("member file %q, removed %v", f.MemberFile, f.Removed)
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
for datadir in "$PWD/near/data" "$PWD/far/data" "$PWD/spare/data" "$PWD/ssd2"; do echo "<$(planned_mounts "$(real_path "$datadir")")>"; done`
	cmd := exec.Command("sh", "-c", realPathFunction+strings.ReplaceAll(plannedMountsFunction, " /etc/", " etc/")+machine)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if got := strings.ReplaceAll(string(out), dir, ""); err != nil || got != "</ssd>\n</gone>\n<>\n<>\n" {
		t.Errorf("got %q, %v", got, err)
	}
}
