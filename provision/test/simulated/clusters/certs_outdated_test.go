package clusters

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"muster/pki"
	"muster/provision"
	"muster/provision/snapshot"
)

// A colleague changes the certificates, and each earlier state of the directory is used again.
func TestOutdatedDirectoryIsRefused(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.mustApply()
	l.age(12*time.Hour, false)
	ctx, current := t.Context(), l.cluster.PKI.Dir
	check := func(err error) {
		t.Helper()
		if err != nil {
			l.fatal(err)
		}
	}
	saved, err := provision.Backup(ctx, l.cluster, l.opts, snapshot.Place{Dir: t.TempDir()})
	check(err)
	state := func(dir string) string {
		files, _ := filepath.Glob(filepath.Join(dir, "*.crt"))
		text := l.sh(0, "cat /etc/muster/pki/*.crt /etc/muster/cluster.json")
		for _, file := range files {
			content, _ := os.ReadFile(file)
			text += string(content)
		}
		return text
	}
	rotate := func(until pki.Phase) func() error {
		return func() error { _, err := provision.RotateCA(ctx, l.cluster, l.opts, until); return err }
	}
	renew := func() error {
		_, err := provision.RenewCertificates(ctx, l.cluster, l.opts, provision.Renewal{All: true})
		return err
	}
	commands := []struct {
		name string
		run  func() error
	}{
		{"apply", func() error { _, err := provision.Apply(ctx, l.cluster, l.opts); return err }},
		{"renew", renew},
		{"rotate-ca", rotate("")},
		{"restore", func() error {
			_, err := provision.Restore(ctx, l.cluster, l.opts, provision.RestoreOptions{File: saved.Path})
			return err
		}},
		{"recover", func() error {
			_, err := provision.Recover(ctx, l.cluster, l.opts, provision.RecoverOptions{})
			return err
		}},
		{"remove", func() error {
			_, err := provision.Remove(ctx, l.cluster, l.opts, "controller-0", provision.ResetOptions{})
			return err
		}},
		{"reset", func() error { _, err := provision.Reset(ctx, l.cluster, l.opts, provision.ResetOptions{}); return err }},
	}
	// A new CA that has signed nothing is dropped instead: TestNextJobDropsTheCAOfACancelledOne.
	for i, change := range []func() error{rotate(pki.Issuing), rotate(""), rotate(pki.Issuing)} {
		if i == 0 {
			check(rotate(pki.Trusting)())
		}
		outdated := filepath.Join(t.TempDir(), "pki")
		check(os.CopyFS(outdated, os.DirFS(current)))
		check(change())
		l.cluster.PKI.Dir = outdated
		before := state(outdated)
		for _, c := range commands {
			if err := c.run(); err == nil || !strings.Contains(err.Error(), "is outdated") || state(outdated) != before {
				t.Fatalf("%s after change %d: error %v, changed %t", c.name, i+1, err, state(outdated) != before)
			}
		}
		l.cluster.PKI.Dir = current
	}

	check(rotate("")())

	// The copy that has renewed the certificates is lost.
	l.age(12*time.Hour, false)
	outdated := filepath.Join(t.TempDir(), "pki")
	check(os.CopyFS(outdated, os.DirFS(current)))
	check(renew())
	l.cluster.PKI.Dir = outdated
	l.mustFail("has a newer certificate than hosts/controller-0/server.crt")
	if problems := strings.Join(certificateProblems(l.checkCertificates()), "\n"); !strings.Contains(problems, "run muster certs recover") || strings.Contains(problems, "muster apply") {
		t.Errorf("certs check:\n%s", problems)
	}
	status, err := provision.GetStatus(ctx, l.cluster, l.opts)
	check(err)
	if !status.Healthy || len(status.Findings) == 0 || status.Findings[0].Code != "pki-outdated" {
		t.Errorf("status: %+v", status)
	}
	_, err = provision.RecoverCertificates(ctx, l.cluster, l.opts)
	check(err)
	l.mustApply()
}
