package clusters

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"muster/pki"
	"muster/provision"
	"muster/provision/etcdclient"
	"muster/provision/internal/engine"
	"muster/provision/snapshot"
)

// With auth on, muster's own certificate is a user like any other. Whoever runs it
// is told what that user lacks, and when it has that, everything works.
func TestAuthIsOn(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.mustApply()
	all := func(steps ...func() error) {
		t.Helper()
		for i, step := range steps {
			if err := step(); err != nil {
				t.Fatalf("%d: %v", i, err)
			}
		}
	}
	client := l.client(0)
	all(
		func() error { _, err := client.UserAdd(l.context(), "root", "secret"); return err },
		func() error { _, err := client.UserGrantRole(l.context(), "root", "root"); return err },
		func() error { _, err := client.AuthEnable(l.context()); return err },
	)
	place := snapshot.Place{Dir: l.dir, File: "s.db"}
	_, applied := l.apply()
	_, saved := l.backup(place)
	for _, err := range []error{applied, saved} {
		var failure *provision.Failure
		if !errors.As(err, &failure) || !strings.Contains(failure.Error(), "permission denied") || !strings.HasPrefix(failure.Hint(), "authentication is enabled, and muster's certificate belongs to the user kube-etcd-healthcheck-client; ") {
			t.Errorf("error %v", err)
		}
	}

	ca, pair, err := pki.OpenClient(l.cluster.PKI.Dir)
	if err != nil {
		t.Fatal(err)
	}
	config, err := etcdclient.TLS(ca, pair)
	if err != nil {
		t.Fatal(err)
	}
	root, err := clientv3.New(clientv3.Config{Endpoints: client.Endpoints(), TLS: config, Username: "root", Password: "secret", Logger: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close()
	all(
		func() error {
			_, err := root.UserAddWithOptions(l.context(), pki.HealthcheckUser, "", &clientv3.UserAddOptions{NoPassword: true})
			return err
		},
		func() error { _, err := root.UserGrantRole(l.context(), pki.HealthcheckUser, "root"); return err },
	)
	if again := l.mustApply(); again.Changes != 0 {
		t.Errorf("changes: %q", l.events.texts(engine.Changed))
	}
	l.put(0, "k1", "old")
	place.File = "granted.db"
	snapshot := l.mustBackup(place)
	l.put(0, "k1", "new")
	l.mustRestore(snapshot.Path, agree)
	if keys := l.keys(0); keys["k1"] != "old" {
		t.Errorf("restored %v", keys)
	}
}

// backup verify restores in the same way, without a bump.
func TestSnapshotWithItsOwnUsersIsRestored(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.mustApply()
	l.put(0, "k1", "old")
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	client, ctx := l.client(0), l.context()
	must(client.UserAdd(ctx, "root", "secret"))
	must(client.UserGrantRole(ctx, "root", "root"))
	must(client.AuthEnable(ctx))
	ca, pair, err := pki.OpenClient(l.cluster.PKI.Dir)
	must(ca, err)
	config, err := etcdclient.TLS(ca, pair)
	must(config, err)
	asRoot := func() *clientv3.Client {
		root, err := clientv3.New(clientv3.Config{Endpoints: client.Endpoints(), TLS: config, Username: "root", Password: "secret", Logger: zap.NewNop()})
		must(root, err)
		t.Cleanup(func() { root.Close() })
		return root
	}
	stream, err := asRoot().Snapshot(ctx)
	must(stream, err)
	content, err := io.ReadAll(stream)
	file := filepath.Join(t.TempDir(), "foreign.db")
	must(nil, errors.Join(err, stream.Close(), os.WriteFile(file, content, 0o600)))

	for _, bump := range []int64{0, bumpRevision} {
		l.events.reset()
		report, err := provision.Restore(ctx, l.cluster, l.opts,
			provision.RestoreOptions{File: file, BumpRevision: bump, AboveKnown: bump > 0, Confirm: agree})
		if err != nil {
			l.fatal(err)
		}
		if keys := l.keys(0); !report.Status.Healthy || keys["k1"] != "old" {
			t.Errorf("restored %v: %+v", keys, report.Status)
		}
		if notes := strings.Join(l.events.texts(engine.Note), "\n"); !strings.Contains(notes, "gets the role root") || !strings.Contains(notes, "user add kube-apiserver-etcd-client") {
			t.Errorf("notes: %s", notes)
		}
		if status, err := asRoot().AuthStatus(ctx); err != nil || !status.Enabled {
			t.Errorf("authentication: %v, %v", status, err)
		}
	}
}
