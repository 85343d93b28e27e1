package clusters

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"filippo.io/age"
	"golang.org/x/crypto/ssh"

	"muster/provision/internal/step/oldetcd"
)

// recipients returns an inventory's list with the key that logs in, and with further ones.
func (l *lab) recipients(more ...string) string {
	return "pki: {recipients: [" + strings.Join(append(more, strings.TrimSpace(string(ssh.MarshalAuthorizedKey(l.key)))), ", ") + "]}\n"
}

func TestAdoptionEncryptsTheImportedKey(t *testing.T) {
	t.Parallel()
	a := newAdoption(t, oldetcd.Etcdadm, 1)
	a.load(a.recipients())
	a.mustAdopt()
	files, err := os.ReadDir(a.cluster.PKI.Dir)
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, f := range files {
		names = append(names, f.Name())
	}
	if !slices.Contains(names, "ca.key.age") || slices.ContainsFunc(names, func(name string) bool { return filepath.Ext(name) == ".key" }) {
		t.Errorf("the directory has %q", names)
	}
}

func TestApprovalCoversTheRecipients(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.load(l.recipients())
	l.opts.Approved = l.mustPlan().Fingerprint()
	other, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	l.load(l.recipients(other.Recipient().String()))
	l.mustFail("was approved, but the current plan is")
	if _, err := os.Stat(l.cluster.PKI.Dir); err == nil {
		t.Error("the directory was created")
	}
}
