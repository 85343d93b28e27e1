package planning

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"
	"testing"

	"muster/pki"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/desired"
	"muster/provision/inventory"
)

// wanted is what a host of a cluster of one should have.
func wanted(t *testing.T, extra string) desired.Host {
	t.Helper()
	cluster, _, err := inventory.Load("inventory.yaml",
		strings.NewReader("cluster: prod\ncontrollers: [10.0.0.1]\nbackup: {schedule: never}\n"+extra))
	if err != nil {
		t.Fatal(err)
	}
	bundle, _, err := pki.Open(t.TempDir()+"/pki", pki.Keys{}).Ensure(t.Context(), desired.Certificates(cluster))
	if err != nil {
		t.Fatal(err)
	}
	hosts, err := desired.For(cluster, bundle, desired.Known{})
	if err != nil {
		t.Fatal(err)
	}
	return hosts[0]
}

var programs = map[string]Content{
	"/usr/local/bin/musterd":   {SHA256: strings.Repeat("d0", 32), Size: 30 << 20},
	"/usr/local/bin/musterctl": {SHA256: strings.Repeat("c0", 32), Size: 20 << 20},
}

var record = actual.Record{Cluster: "prod", Token: "t", Member: "controller-0", DataDir: "/var/lib/muster", CA: "ca"}

// has is a host that has everything it should.
func has(want desired.Host) actual.Facts {
	f := actual.Facts{HasUser: true, HasGroup: true, Data: actual.DataFilled, Files: map[string]actual.FileFact{}, Record: record}
	f.Record.ClusterID, f.Record.MemberID = "c1", "m1"
	f.Unit = actual.UnitFact{Loaded: true, Enabled: true, Active: "active"}
	for _, d := range want.Directories {
		f.Files[d.Path] = actual.FileFact{Type: "directory", Mode: d.Mode, Owner: d.Owner, Group: d.Group}
	}
	for _, b := range want.Binaries {
		f.Files[b.Path] = actual.FileFact{Mode: b.Mode, Owner: b.Owner, Group: b.Group, SHA256: programs[b.Path].SHA256}
	}
	for _, l := range want.Links {
		f.Files[l.Path] = actual.FileFact{Target: l.Target}
	}
	for _, file := range want.Files {
		sum := sha256.Sum256(file.Content)
		f.Files[file.Path] = actual.FileFact{
			Mode: file.Mode, Owner: file.Owner, Group: file.Group, SHA256: hex.EncodeToString(sum[:]), Text: string(file.Content),
		}
	}
	return f
}

func TestCompare(t *testing.T) {
	want := wanted(t, "")
	const unit = "/etc/systemd/system/musterd.service"
	edit := func(f actual.Facts, path string, change func(*actual.FileFact)) {
		file := f.Files[path]
		change(&file)
		f.Files[path] = file
	}
	for _, test := range []struct {
		name   string
		change func(*actual.Facts)
		plan   []string
	}{
		{"nothing", func(*actual.Facts) {}, nil},
		{"no account", func(f *actual.Facts) {
			f.HasUser, f.HasGroup = false, false
		}, []string{"create account group muster", "create account user muster"}},
		{"a directory's mode", func(f *actual.Facts) {
			edit(*f, "/var/lib/muster", func(f *actual.FileFact) { f.Mode = 0o755 })
		}, []string{"update directory /var/lib/muster (mode: 0755 -> 0700)"}},
		{"a file where a directory belongs", func(f *actual.Facts) {
			edit(*f, "/etc/muster", func(f *actual.FileFact) { f.Type = "regular file" })
		}, []string{"update directory /etc/muster (type: regular file -> directory)"}},
		{"no program", func(f *actual.Facts) { delete(f.Files, "/usr/local/bin/musterctl") },
			[]string{"create program /usr/local/bin/musterctl (sha256: c0c0c0c0c0c0, 20.0 MiB)"}},
		{"another program", func(f *actual.Facts) {
			edit(*f, "/usr/local/bin/musterd", func(f *actual.FileFact) { f.SHA256 = "ffffffffffffffff" })
		}, []string{"update program /usr/local/bin/musterd (sha256: ffffffffffff -> d0d0d0d0d0d0)", "restart service musterd.service"}},
		{"a program's owner", func(f *actual.Facts) {
			edit(*f, "/usr/local/bin/musterd", func(f *actual.FileFact) { f.Owner = "bob" })
		}, []string{"update program /usr/local/bin/musterd (owner: bob:root -> root:root)"}},
		{"a stranger's link", func(f *actual.Facts) {
			edit(*f, "/usr/local/bin/etcdctl", func(f *actual.FileFact) { f.Target = "/opt/etcdctl" })
		}, []string{"note link /usr/local/bin/etcdctl (it exists and was not created by muster; it is not changed)"}},
		{"another key", func(f *actual.Facts) {
			edit(*f, "/etc/muster/pki/peer.key", func(f *actual.FileFact) { f.SHA256 = "ff" })
		}, []string{"update file /etc/muster/pki/peer.key", "restart service musterd.service"}},
		{"a key that only root's client uses", func(f *actual.Facts) {
			edit(*f, "/etc/muster/pki/healthcheck-client.key", func(f *actual.FileFact) { f.SHA256 = "ff" })
		}, []string{"update file /etc/muster/pki/healthcheck-client.key"}},
		{"flags", func(f *actual.Facts) {
			edit(*f, unit, func(f *actual.FileFact) {
				f.SHA256 = "ff"
				f.Text = strings.Replace(f.Text, "--listen-metrics-urls http://127.0.0.1:2381",
					"--heartbeat-interval=150 --listen-metrics-urls http://127.0.0.1:9", 1)
				f.Text = strings.Replace(f.Text, "--client-cert-auth", "", 1)
				f.Text = strings.Replace(f.Text, "RestartSec=2s", "RestartSec=9s", 1)
			})
		}, []string{
			"update unit " + unit + " (--client-cert-auth: not set -> set; --listen-metrics-urls: http://127.0.0.1:9 -> http://127.0.0.1:2381; " +
				"--heartbeat-interval: 150 -> not set; Service/RestartSec: 9s -> 2s)", "restart service musterd.service",
		}},
		{"a comment", func(f *actual.Facts) {
			edit(*f, unit, func(f *actual.FileFact) { f.SHA256, f.Text = "ff", "# hello\n"+f.Text })
		}, []string{"update unit " + unit + " (only comments or formatting differ)", "restart service musterd.service"}},
		{"not enabled, not running", func(f *actual.Facts) { f.Unit = actual.UnitFact{} },
			[]string{"update unit musterd.service (starts at boot: no -> yes)", "start service musterd.service"}},
		{"a restart that is due", func(f *actual.Facts) { f.RestartPending = true }, []string{"restart service musterd.service"}},
		{"no record", func(f *actual.Facts) { f.Record = actual.Record{} }, []string{
			"create record /etc/muster/cluster.json (a member of cluster prod)",
			"update record /etc/muster/cluster.json (with the cluster ID and the member ID)",
			"create link /etc/muster/member-data (keeps the member from starting without its data)",
		}},
		{"another CA in the record", func(f *actual.Facts) { f.Record.CA = "old" }, []string{"update record /etc/muster/cluster.json"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			have := has(want)
			test.change(&have)
			var got []string
			for _, c := range (Host{Want: want, Have: have, Programs: programs, Record: record}).Compare() {
				got = append(got, strings.TrimPrefix(c.String(), c.Host+": "))
			}
			if !slices.Equal(got, test.plan) {
				t.Errorf("plan\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(test.plan, "\n"))
			}
		})
	}
}

func TestCertificateDetails(t *testing.T) {
	one := wanted(t, "")
	other := wanted(t, "pki: {extraSANs: [etcd.example.com], leafLifetime: 30d}")
	content := func(h desired.Host) string {
		i := slices.IndexFunc(h.Files, func(f desired.File) bool { return strings.HasSuffix(f.Path, "/server.crt") })
		return string(h.Files[i].Content)
	}
	details := strings.Join(certificateDetails(content(one), content(other)), "\n")
	for _, want := range []string{"names: 10.0.0.1 ", " -> 10.0.0.1 127.0.0.1 ::1 controller-0 etcd.example.com localhost",
		"issuer: etcd-ca (key ", "expires: "} {
		if !strings.Contains(details, want) {
			t.Errorf("the details lack %q:\n%s", want, details)
		}
	}
	for _, test := range []struct{ have, want, details string }{
		{"", "", "a new one"},
		{content(one), "", "a new one replaces the one until "},
		{"nonsense", content(one), "controller-0 (10.0.0.1 127.0.0.1 ::1 controller-0 localhost), by etcd-ca, until "},
	} {
		if got := strings.Join(certificateDetails(test.have, test.want), ";"); !strings.HasPrefix(got, test.details) {
			t.Errorf("details %q, want %q", got, test.details)
		}
	}
}

// Directories that are Kubernetes' own stay as they are, links included.
func TestCompareFilesLeavesDirectories(t *testing.T) {
	want := desired.ForAPIServer("master", pki.Bundle{
		CA: []byte("ca"), APIServerEtcdClient: pki.Pair{Cert: []byte("cert"), Key: []byte("key")},
	})
	have := actual.Facts{Files: map[string]actual.FileFact{}}
	for i, d := range want.Directories {
		have.Files[d.Path] = actual.FileFact{Type: "directory", Target: []string{"/mnt/etc", ""}[i%2], Mode: 0o777, Owner: "kube", Group: "kube"}
	}
	for _, f := range want.Files {
		sum := sha256.Sum256(f.Content)
		have.Files[f.Path] = actual.FileFact{
			Type: "regular file", Mode: f.Mode, Owner: f.Owner, Group: f.Group, SHA256: hex.EncodeToString(sum[:]),
		}
	}
	if changes := (Host{Want: want, Have: have}).CompareFiles(); len(changes) > 0 {
		t.Errorf("planned %+v", changes)
	}
	have.Files[want.Directories[0].Path] = actual.FileFact{Type: "regular file"}
	if changes := (Host{Want: want, Have: have}).CompareFiles(); len(changes) != 1 {
		t.Errorf("where a file is in the way, planned %+v", changes)
	}
}
