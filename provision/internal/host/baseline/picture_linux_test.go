package baseline

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/provision/base/section"
)

func TestScriptShowsChangesAndNoSecret(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, name), []byte(strings.ReplaceAll(text, "DIR", dir)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	take := func() Picture {
		t.Helper()
		const machine = `apiserver_units() { :; }; systemctl() { :; }; ip() { [ "$*" != "-o -4 route show" ] || cat routes; }` + "\n"
		sections, err := section.RunLocally(t.Context(), machine, `cd "$1" && shift || exit`+"\n"+script, dir, "keep", "kept", dir+"/api.yaml")
		kept, unread := os.ReadFile(dir + "/kept")
		out := sections.Get("now").Output
		if err := errors.Join(err, sections.Err(), unread); err != nil || strings.Contains(out+string(kept), "sesame") {
			t.Fatalf("%v:\n%s", err, out)
		}
		return parse(out)
	}
	const same = "- --key-file=DIR/key\n- --ca-file DIR/ca\n- --etcd-servers=https://u:sesame@a\n- --client-secret=/sesame\n- \"--note=open sesame\"\n"
	write("api.yaml", same+"- --port=1\n- --word=sesame\n- --gone\n")
	write("key", "sesame")
	write("ca", "a")
	write("routes", "default via 192.0.2.1 dev eth0 proto ra expires 9sec\n")
	before := take()
	write("api.yaml", same+"- --port=2\n- --word=sesame2\n")
	write("key", "sesame2")
	os.Remove(dir + "/ca")
	write("routes", "default via 192.0.2.1 dev eth0 proto ra expires 5sec\n10.1.0.7 dev cali12 scope link\n10.240.0.0/16 dev docker0 proto kernel\n")
	changes := take().Since(before, "no answer through docker0")
	slices.SortStableFunc(changes, func(a, b Change) int { return b.Weight - a.Weight })
	got := ""
	for _, c := range changes {
		got += strings.ReplaceAll(c.Text, dir, "DIR") + "\n"
	}
	const want = `new route 10.240.0.0/16 dev docker0
flag --port in api.yaml is 2, and was 1
flag --word in api.yaml has another value
flag --gone in api.yaml is gone
file DIR/api.yaml has other content
file DIR/key has other content
file DIR/ca is gone
`
	if got != want {
		t.Errorf("got\n%s", got)
	}
}

func TestAChangeCountsAsWorkingOnlyAfterARestart(t *testing.T) {
	of := func(process, port string) Picture {
		return parse("run\tu\t\t" + process + "\nflag\tu\t--port\t" + port + "\n")
	}
	edited := of("1", "new").Following(of("1", "old"))
	if changes := of("2", "new").Since(edited, ""); len(changes) != 1 {
		t.Errorf("after a failed restart: %v", changes)
	}
	if changes := of("3", "new").Since(of("2", "new").Following(edited), ""); len(changes) != 0 {
		t.Errorf("after a good restart: %v", changes)
	}
}

func TestADeletedUnitIsOneChange(t *testing.T) {
	const disk = "mount\t\t/data\tsdb\n"
	before := parse(disk + "mount\t\t/home\tsdc\nfile\tu\t/u.service\nprogram\tu\t/bin/u\nflag\tu\t--dir\t/data/u\nfile\tu\t/data/u\n")
	if changes := parse(disk).Since(before, ""); len(changes) != 1 || changes[0].Text != "file /u.service is gone" {
		t.Errorf("got %v", changes)
	}
}

func TestTheSameContentIsNoChange(t *testing.T) {
	of := func(process, sum, written string) Picture {
		return parse("time\t\t\t40\nrun\tu\t\t" + process + "\nfile\tu\t/f\troot\t" + written + "\ncontent\tu\t/f\t" + sum + "\n")
	}
	before, started := of("1", "aa", "10"), time.Unix(20, 0)
	for _, c := range []struct{ process, sum, want string }{{"1", "aa", "aa"}, {"1", "bb", ""}, {"2", "aa", ""}} {
		if got := of(c.process, c.sum, "30").Dated(before).SumAt("/f", started); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestOwnChangesAreLeftOut(t *testing.T) {
	before := parse("flag\tmember\t--quota\t1\nflag\tapi\t--port\t1\nmount\t\t/\tsda ext4 rw\n")
	now := parse("flag\tmember\t--quota\t2\nflag\tapi\t--port\t2\nmount\t\t/\tsda ext4 rw,relatime\n")
	if changes := now.Since(before.WithOwn(now, []string{"member"}), ""); len(changes) != 1 || !strings.Contains(changes[0].Text, "--port") {
		t.Errorf("got %v", changes)
	}
}
