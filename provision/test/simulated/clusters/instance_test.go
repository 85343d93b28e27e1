package clusters

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"muster/provision"
	"muster/provision/internal/engine"
	"muster/provision/inventory"
	"muster/provision/simulated"
	"muster/provision/snapshot"
	"muster/provision/test/support/testenv"
)

// freePorts are so many on which nothing listens, all different.
func freePorts(t *testing.T, n int) []int {
	t.Helper()
	var ports []int
	// Outgoing connections of other tests could take a port that the system chooses. A simulated
	// host reserves three ports outside of that range.
	for len(ports) < n {
		h, err := simulated.StartHost(simulated.HostOptions{Name: "reservation", Dir: t.TempDir()})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = h.Close() })
		ports = append(ports, h.Ports().Client, h.Ports().Peer, h.Ports().Metrics)
	}
	return ports[:n]
}

// TestTwoClustersOnTheSameMachines: the second one, for events, has units, files,
// an account and data of its own, and nothing that is done to one is felt by the
// other.
func TestTwoClustersOnTheSameMachines(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.load("")
	main := l.cluster
	ports := freePorts(t, 9)
	events := func(extra string) *inventory.Cluster {
		t.Helper()
		var b strings.Builder
		fmt.Fprintf(&b, "cluster: events\ninstance: events\n%sssh:\n  user: root\n  identityFile: %s\ncontrollers:\n", extra, filepath.Join(l.dir, "id"))
		for i, h := range l.hosts {
			fmt.Fprintf(&b, "  - name: events-%d\n    address: 127.0.0.1\n    ssh: {port: %d, hostKey: %q}\n    server: {clientPort: %d, peerPort: %d, metricsPort: %d}\n",
				i, h.Ports().SSH, h.Fingerprint(), ports[3*i], ports[3*i+1], ports[3*i+2])
		}
		l.loadText(b.String())
		return l.cluster
	}
	second := events("")
	if err := inventory.Together([]*inventory.Cluster{main, second}); err != nil {
		t.Fatal(err)
	}
	use := func(c *inventory.Cluster) *lab {
		l.cluster = c
		return l
	}
	first := use(main).mustApply().Status.ClusterID
	if other := use(second).mustApply().Status.ClusterID; other == first {
		t.Fatalf("they are one cluster, %s", first)
	}
	use(main).mustBeDone()
	use(second).mustBeDone()
	got := l.sh(0, `ls /etc/systemd/system /usr/local/bin; stat -c '%U %n' /var/lib/muster /var/lib/muster-events; ls /etc/muster-events`)
	for _, want := range []string{"musterd.service", "musterd-events.service", "muster /var/lib/muster\n", "muster-events /var/lib/muster-events\n", "cluster.json"} {
		if !strings.Contains(got, want) {
			t.Errorf("there is no %s in\n%s", want, got)
		}
	}

	processes := l.processes()
	second = events("backup: {schedule: daily, directory: /var/backups/events}\nserver:\n  flags: {heartbeat-interval: \"150\"}\n")
	l.mustApply()
	restarted := slices.DeleteFunc(l.events.texts(engine.Changed), func(text string) bool { return !strings.HasSuffix(text, ": restarted musterd-events.service") })
	if len(restarted) != 3 {
		t.Errorf("restarted %q", restarted)
	}
	l.mustBeDone()
	if now := l.processes(); !slices.Equal(now, processes) {
		t.Errorf("members of the other cluster were restarted: %q, then %q", processes, now)
	}
	l.put(0, "k1", "old")
	saved := l.mustBackup(snapshot.Place{Dir: l.dir, File: "events.db"})
	l.put(0, "k1", "new")
	l.mustRestore(saved.Path, agree)
	if keys := l.keys(1); keys["k1"] != "old" {
		t.Errorf("the restored cluster has %v", keys)
	}
	use(main).mustBeDone()

	use(second).mustReset(provision.ResetOptions{Data: true})
	// What the restore has put aside stays.
	if left := l.sh(1, "ls -A /etc /etc/systemd/system /usr/local/bin /var/lib | grep -v before-restore; getent passwd muster-events || :"); strings.Contains(left, "events") {
		t.Errorf("of the second cluster is left\n%s", left)
	}
	if now := use(main).status(); now.ClusterID != first || !now.Healthy {
		t.Errorf("the other cluster is %+v", now)
	}
	l.mustBeDone()
	if now := l.processes(); !slices.Equal(now, processes) {
		t.Errorf("members of the other cluster were restarted: %q, then %q", processes, now)
	}
}

// Two clusters on the same machines can be installed at the same time: neither run removes what the
// other one is uploading.
func TestTwoClustersAreInstalledTogether(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2)
	l.opts.BinaryDir = testenv.Programs(t)
	main, ports := l.cluster, freePorts(t, 6)
	var b strings.Builder
	fmt.Fprintf(&b, "cluster: events\ninstance: events\nssh: {user: root, identityFile: %s}\ncontrollers:\n", filepath.Join(l.dir, "id"))
	for i, h := range l.hosts {
		fmt.Fprintf(&b, "  - {name: events-%d, address: 127.0.0.1, ssh: {port: %d, hostKey: %q}, server: {clientPort: %d, peerPort: %d, metricsPort: %d}}\n",
			i, h.Ports().SSH, h.Fingerprint(), ports[3*i], ports[3*i+1], ports[3*i+2])
	}
	l.loadText(b.String())
	clusters := []*inventory.Cluster{main, l.cluster}
	if err := inventory.Together(clusters); err != nil {
		t.Fatal(err)
	}
	fleet, err := provision.NewFleet(l.opts)
	if err != nil {
		t.Fatal(err)
	}
	defer fleet.Close() //nolint:errcheck // nothing is lost
	o := l.opts
	o.Fleet = fleet
	for i, err := range fleet.Each(l.context(), clusters, func(ctx context.Context, c *inventory.Cluster) error {
		_, err := provision.Apply(ctx, c, o)
		return err
	}) {
		if err != nil {
			t.Errorf("cluster %s: %v", clusters[i].Name, err)
		}
	}
}
