package actual

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/provision/base/section"
	"muster/provision/hint"
	"muster/provision/internal/host/desired"
	"muster/provision/onhost/diskroom"
)

// answer is what the script prints on a Debian 12 host with a member, with the parts that differ from host to host made short.
const answer = `@clock
1700000000500000000
@machine
Linux x86_64
@missing-tools
flock
@systemd
systemd 252 (252.39-1~deb12u1)
@user
muster:x:998:998:made by muster:/var/lib/muster:/usr/sbin/nologin
@group
@earlier-sockets
LISTEN 0 4096 10.0.0.1:2380 0.0.0.0:*
@unit
MainPID=815
Result=success
LoadState=loaded
ActiveState=activating
SubState=running
UnitFileState=enabled
NeedDaemonReload=yes
NRestarts=2
@sockets
LISTEN 0 4096 127.0.0.1:2379 0.0.0.0:* users:(("musterd",pid=815,fd=9))
LISTEN 0 128 *:22 *:* users:(("sshd",pid=400,fd=3))
LISTEN 0 128 [::1]:631 [::]:*
LISTEN 0 4096 127.0.0.53%lo:53 0.0.0.0:* users:(("systemd-resolve",pid=99,fd=14))
@unit
LoadState=loaded
MainPID=816
ActiveState=active
@files
directory|755|root|root|/etc/muster
regular file|640|root|muster|/etc/muster/pki/server.key
regular empty file|4755|root|root|/etc/empty|odd
symbolic link|777|root|root|/usr/local/bin/etcdctl
@link /usr/local/bin/etcdctl
musterctl
@checksums
e3b0c4 */etc/muster/pki/server.key
@text /etc/systemd/system/musterd.service
[Unit]
@disks
Filesystem 1024-blocks Used Available Capacity Mounted on
/dev/sda1 20509264 4433280 15008836 23% /
none - - - - /usr
none - - - - /var/tmp
none - - - - /etc
@planned-mounts
@data
filled
@sync
65536 bytes (66 kB, 64 KiB) copied, 0.016 s, 4.1 MB/s
@record
{"cluster":"prod","token":"t","member":"controller-0","dataDir":"/var/lib/muster","ca":"ab","clusterID":"c1"}
@restart
https://c:2379 http://m:2381
@clock
1700000000600000000
`

// parseText takes sections with the mark @, and lets those with some names fail.
func parseText(text string, begin, end time.Time, failing ...string) (Facts, error) {
	sections := section.Mark("@").Parse(text, "")
	for i, s := range sections {
		if slices.Contains(failing, s.Name) {
			sections[i].Output, sections[i].Err = "", &section.Failure{Command: "tool", Status: 1, Text: "it is broken"}
		}
	}
	want := desired.Host{Name: "a", Member: desired.Member{DataDir: "/data"}, Paths: desired.Paths{Record: "/etc/cluster.json"}}
	return parseFacts(want, sections, false, begin, end)
}

func TestFailedChecks(t *testing.T) {
	lost := strings.Replace(answer, "filled", "absent", 1)
	fresh, _, _ := strings.Cut(answer, "@record")
	for name, c := range map[string]struct {
		text, failing string
		unread        bool
	}{
		"the unit":                          {answer, "unit", true},
		"a side fact":                       {answer, "sockets", false},
		"the disk of data that exists":      {answer, "disks", false},
		"the disk may only be unmounted":    {lost, "disks", true},
		"fstab may have another disk":       {lost, "planned-mounts", true},
		"a new host lacks a required tool":  {fresh, "files", false},
		"a new host has all required tools": {strings.Replace(fresh, "flock\n", "", 1), "files", true},
	} {
		f, err := parseText(c.text, time.Now(), time.Now(), c.failing)
		if _, unread := errors.AsType[UnreadError](err); unread != c.unread {
			t.Fatalf("%s: %v", name, err)
		}
		if !c.unread {
			err = f.Failed[0].Err
		}
		if !strings.HasSuffix(err.Error(), "tool exited with status 1: it is broken") || hint.Of(err) == "" {
			t.Errorf("%s: %v, with the hint %q", name, err, hint.Of(err))
		}
	}
}

func TestParseFacts(t *testing.T) {
	begin := time.Unix(1700000000, 0)
	got, err := parseText(answer, begin, begin.Add(200*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	want := Facts{
		Machine: "x86_64", Kernel: "Linux", Systemd: 252, MissingTools: []string{"flock"}, HasUser: true, OwnUser: true,
		Unit: UnitFact{
			Loaded: true, Active: "active", Sub: "running", Result: "success", Enabled: true,
			MainPIDs: []int{815, 816}, NeedsReload: true, Restarts: 2,
		},
		Sockets: []Socket{
			{netip.MustParseAddrPort("127.0.0.1:2379"), `("musterd",pid=815,fd=9)`, 815},
			{netip.MustParseAddrPort("[::]:22"), `("sshd",pid=400,fd=3)`, 400},
			{netip.MustParseAddrPort("[::1]:631"), "", 0},
			{netip.MustParseAddrPort("127.0.0.53:53"), `("systemd-resolve",pid=99,fd=14)`, 99},
		},
		EarlierSockets: []Socket{{netip.MustParseAddrPort("10.0.0.1:2380"), "", 0}},
		Files: map[string]FileFact{
			"/etc/muster":                         {Type: "directory", Mode: 0o755, Owner: "root", Group: "root"},
			"/etc/muster/pki/server.key":          {Type: "regular file", Mode: 0o640, Owner: "root", Group: "muster", SHA256: "e3b0c4"},
			"/etc/empty|odd":                      {Type: "regular file", Mode: 0o4755, Owner: "root", Group: "root"},
			"/usr/local/bin/etcdctl":              {Type: "symbolic link", Mode: 0o777, Owner: "root", Group: "root", Target: "musterctl"},
			"/etc/systemd/system/musterd.service": {Text: "[Unit]\n"},
		},
		Free: map[string]int64{"data": 15008836 << 10}, Data: DataFilled, DataDiskBytes: 20509264 << 10, Sync: time.Millisecond,
		DataMount: "/", Disks: map[string]diskroom.Disk{
			"/data": {Source: "/dev/sda1", Mount: "/", Size: 20509264 << 10, Used: 4433280 << 10, Free: 15008836 << 10}, "/etc": {},
		},
		Record:         Record{Cluster: "prod", Token: "t", Member: "controller-0", DataDir: "/var/lib/muster", CA: "ab", ClusterID: "c1"},
		RestartPending: true, Serving: Endpoints{"https://c:2379", "http://m:2381"},
		ClockOffset: 450 * time.Millisecond, ClockError: 50 * time.Millisecond,
	}
	if !reflect.DeepEqual(got, want) { //nolint:govet // no error is wanted
		t.Errorf("facts\n%+v\nwant\n%+v", got, want)
	}
}

func TestParseFactsRefuses(t *testing.T) {
	for name, change := range map[string]func(string) string{
		"a unit without a state": func(s string) string { return strings.Replace(s, "LoadState=loaded", "", 1) },
		"an unreadable clock":    func(s string) string { return strings.Replace(s, "clock\n17", "clock\nN", 1) },
		"a foreign record":       func(s string) string { return strings.Replace(s, `{"cluster"`, `<html>`, 1) },
		"an unreadable mode":     func(s string) string { return strings.Replace(s, "|640|", "|rw-|", 1) },
		"an incomplete file":     func(s string) string { return strings.Replace(s, "|root|root|/etc/muster\n", "\n", 1) },
	} {
		if _, err := parseText(change(answer), time.Now(), time.Now()); err == nil {
			t.Errorf("%s is accepted", name)
		}
	}
}

func TestClockOffset(t *testing.T) {
	const ms = int64(time.Millisecond)
	begin := time.Unix(1000, 0)
	for _, test := range []struct {
		first, last   int64 // host's clock after begin
		took          time.Duration
		offset, error time.Duration
	}{
		{10 * ms, 190 * ms, 200 * time.Millisecond, 0, 10 * time.Millisecond},
		{5010 * ms, 5190 * ms, 200 * time.Millisecond, 5 * time.Second, 10 * time.Millisecond},
		{-2990 * ms, -2810 * ms, 200 * time.Millisecond, -3 * time.Second, 10 * time.Millisecond},
		{900 * ms, 950 * ms, 2 * time.Second, -75 * time.Millisecond, 975 * time.Millisecond},
	} {
		text := fmt.Sprintf("@clock\n%d\n@clock\n%d\n", begin.UnixNano()+test.first, begin.UnixNano()+test.last)
		f, err := parseText(text, begin, begin.Add(test.took))
		if err != nil {
			t.Fatal(err)
		}
		if f.ClockOffset != test.offset || f.ClockError != test.error {
			t.Errorf("%+v: offset %v ± %v", test, f.ClockOffset, f.ClockError)
		}
	}
}

// A program with several names is read once, and every name gets its checksum.
func TestLinksHaveTheChecksumOfTheirFile(t *testing.T) {
	dir := t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	if err := os.WriteFile(in("program"), []byte("x"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(in("elsewhere"), []byte("y"), 0o600); err != nil {
		t.Fatal(err)
	}
	for link, target := range map[string]string{"relative": "program", "absolute": in("program"), "other": "elsewhere", "broken": "nothing"} {
		if err := os.Symlink(target, in(link)); err != nil {
			t.Fatal(err)
		}
	}
	names := []string{in("relative"), in("program"), in("absolute"), in("other"), in("broken")}
	sections, err := section.RunLocally(t.Context(), "", filesScript, append(names, in("missing"))...)
	if sums := sections.Get("checksums").Lines(); err != nil || len(sums) != 2 {
		t.Errorf("want the checksums of 2 files: %q, %v", sums, err)
	}
	facts, err := parseFacts(desired.Host{}, sections, false, time.Now(), time.Now())
	if err != nil {
		t.Fatal(err)
	}
	sum := func(content string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(content))) }
	for name, want := range map[string]string{
		"program": sum("x"), "relative": sum("x"), "absolute": sum("x"), "other": sum("y"), "broken": "",
	} {
		if got := facts.Files[in(name)].SHA256; got != want {
			t.Errorf("%s has the checksum %q, want %q", name, got, want)
		}
	}
}
