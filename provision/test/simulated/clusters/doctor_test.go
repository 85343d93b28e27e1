package clusters

import (
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/pki"
	"muster/provision"
	"muster/provision/internal/engine"
	"muster/provision/onhost/probe"
	"muster/provision/simulated"
)

type examined struct{ *provision.Checkup }

func (l *lab) doctor() examined {
	l.t.Helper()
	begun := time.Now()
	c, err := provision.Doctor(l.context(), l.cluster, l.opts)
	if err != nil {
		l.t.Fatal(err)
	}
	for _, f := range slices.Concat(c.Findings, c.Warnings) {
		if f.Code == "" {
			l.t.Errorf("no code: %+v", f)
		}
	}
	l.t.Logf("doctor took %v", time.Since(begun).Round(time.Millisecond))
	return examined{c}
}

// warnings has the warnings in place of the problems.
func (c examined) warnings() examined { return examined{&provision.Checkup{Findings: c.Warnings}} }

// finds demands a finding that contains all texts, on a host.
func (c examined) finds(t *testing.T, where string, texts ...string) {
	t.Helper()
	for _, f := range c.Findings {
		all := f.Where == where
		for _, text := range texts {
			all = all && strings.Contains(f.What+"; "+f.Remedy, text)
		}
		if all {
			return
		}
	}
	t.Errorf("no finding of %q on %s in %+v", texts, where, c.Findings)
}

// lists demands an event for each text.
func (c examined) lists(t *testing.T, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !slices.ContainsFunc(c.Events, func(e provision.MemberEvent) bool { return strings.Contains(e.Host+" "+e.Kind+": "+e.Text, text) }) {
			t.Errorf("no event %q in %+v; warnings: %+v", text, c.Events, c.Warnings)
		}
	}
}

// unexpected are the findings that do not depend on how loaded this machine is.
func (c examined) unexpected() []provision.Finding {
	var found []provision.Finding
	for _, f := range c.Findings {
		if !strings.Contains(f.What, "fsync on the disk") && !strings.Contains(f.What, "are too short for a round-trip time") {
			found = append(found, f)
		}
	}
	return found
}

// hostFiles are all files of a host's own, with their contents.
func (l *lab) hostFiles(i int) map[string]string {
	l.t.Helper()
	root, files := l.hosts[i].Path("/"), map[string]string{}
	for _, dir := range []string{"etc", "usr", "var/tmp", "tmp"} {
		err := filepath.WalkDir(filepath.Join(root, dir), func(path string, d os.DirEntry, err error) error {
			if err != nil || d.IsDir() {
				files[path] = "directory"
				return err
			}
			info, err := d.Info()
			if err == nil {
				files[path] = info.ModTime().String() + " " + info.Mode().String()
			}
			return err
		})
		if err != nil && !os.IsNotExist(err) {
			l.t.Fatal(err)
		}
	}
	return files
}

func TestDoctorDoesNotCallAnUnreadDiskFull(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2)
	l.hosts[1].Inject(simulated.Faults{FailCommands: map[string]string{"df": "df: Input/output error"}})
	if hosts := l.doctor().Hosts; hosts[0].FreeUnknown || !hosts[1].FreeUnknown {
		t.Errorf("df fails on the second host: %+v", hosts)
	}
}

func TestDoctorBeforeInstallation(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2)
	l.opts.SSH.RetryFor = 100 * time.Millisecond
	before := l.hostFiles(0)
	c := l.doctor()
	if found := c.unexpected(); len(found) > 0 {
		t.Errorf("found on good hosts: %+v", found)
	}
	for _, h := range c.Hosts {
		if !h.Reached || h.Machine == "" || h.Systemd == 0 || h.Free == 0 || h.Sync.P99 == 0 {
			t.Errorf("%+v", h)
		}
	}
	for _, p := range c.Pairs {
		if p.Trip.Error != "" || p.Trip.Median == 0 {
			t.Errorf("%+v", p)
		}
	}
	if len(c.Pairs) != 4 || c.Timeouts.RoundTrip == 0 || c.Timeouts.Heartbeat != 100 || c.Timeouts.ProposedElection < 1000 {
		t.Errorf("%d pairs, %+v", len(c.Pairs), c.Timeouts)
	}
	after := l.hostFiles(0)
	for path, was := range before {
		if after[path] != was {
			t.Errorf("%s was %q and is %q", path, was, after[path])
		}
		delete(after, path)
	}
	if len(after) > 0 {
		t.Errorf("left behind: %v", after)
	}

	// Somebody else has the peer port of one, the other cannot be reached.
	taken, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strings.TrimPrefix(l.cluster.Hosts[0].PeerURL(), "https://127.0.0.1:")))
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	l.hosts[1].Inject(simulated.Faults{RefuseConnections: true})
	l.hosts[0].Inject(simulated.Faults{ClockOffset: time.Hour, Machine: "riscv64", FreeSpace: 1 << 20})
	c = l.doctor()
	c.finds(t, "controller-1", "connect", "check the address")
	c.finds(t, "controller-0", "the clock is 1h0m0s ahead")
	c.finds(t, "controller-0", "riscv64 is not supported")
	c.finds(t, "controller-0", "1 MiB are free")
}

func TestDoctor(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.mustApply()
	if found := l.doctor().unexpected(); len(found) > 0 {
		t.Fatalf("found on a good cluster: %+v", found)
	}

	// A run is at work: an apply that is held up.
	release := make(chan struct{})
	held, ended := make(chan struct{}), make(chan error, 1)
	opts := l.opts
	opts.Reporter = reporterFunc(func(e engine.Event) {
		if e.Kind == engine.Started && e.Step == "facts" && e.Host == "controller-0" {
			close(held)
			<-release
		}
	})
	go func() {
		_, err := provision.Apply(l.context(), l.cluster, opts)
		ended <- err
	}()
	select {
	case <-held:
	case err := <-ended:
		t.Fatal(err)
	}
	l.doctor().finds(t, "controller-0", "another muster command is running", "apply")
	close(release)
	if err := <-ended; err != nil {
		t.Fatal(err)
	}
	l.sh(0, `echo x >> /etc/muster/pki/server.crt; printf 'no certificate' > /etc/muster/pki/peer.crt; systemctl disable musterd`)
	l.sh(1, "systemctl stop musterd; rm /usr/local/bin/musterd /etc/muster/pki/peer.key")
	// Another CA's certificate, for another host.
	other, _, err := pki.Open(filepath.Join(l.dir, "other-pki"), pki.Keys{}).Ensure(t.Context(), pki.Spec{
		Algorithm: pki.ECDSAP256, CALifetime: time.Hour, LeafLifetime: time.Hour, Hosts: []pki.Host{{Name: "stranger"}},
	})

	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(l.hosts[2].Path("/etc/muster/pki/server.crt"), other.Hosts["stranger"].Server.Cert, 0o600); err != nil {
		t.Fatal(err)
	}
	c := l.doctor()
	c.finds(t, "controller-0", "/etc/muster/pki/peer.crt: not a certificate")
	c.finds(t, "controller-0", "does not start at boot", "muster apply")
	c.finds(t, "controller-1", "files are missing: /usr/local/bin/musterd, /etc/muster/pki/peer.key", "muster apply")
	c.finds(t, "controller-1", "musterd.service is without its binary", "muster logs controller-1")
	c.finds(t, "controller-2", "/etc/muster/pki/server.crt: ", "CA", "muster certs renew")
	c.lists(t, "controller-1 stop: stopped on request", "election: became the leader")

	l.mustApply()
	c = l.doctor()
	if found := c.unexpected(); len(found) > 0 {
		t.Errorf("found after apply has put it right: %+v", found)
	}
	c.lists(t, "controller-1 restart: served again")

	l.opts.SSH.RetryFor = 100 * time.Millisecond
	l.hosts[0].Inject(simulated.Faults{FailCommands: map[string]string{"journalctl": "Input/output error"}})
	l.hosts[2].Inject(simulated.Faults{RefuseConnections: true})
	c = l.doctor()
	c.finds(t, "controller-2", "connect")
	c.warnings().finds(t, "controller-0", "the events of the last day are unknown")
	if len(c.Pairs) != 8 || slices.ContainsFunc(c.Pairs, func(p provision.PairCheck) bool { return p.Trip.Data != probe.Delivered }) {
		t.Errorf("with a host away: %+v", c.Pairs)
	}
}
