package pki

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"filippo.io/age"
)

// sealAsReleased encrypts keys as release 7ce39c2 did: with a checksum of the recipients, and no label.
func sealAsReleased(t *testing.T, s *Store, claimed, actual Spec) {
	named, _ := parseRecipients(claimed.Recipients)
	readers, _ := parseRecipients(actual.Recipients)
	to := []age.Recipient{withStanza{readers[0].to, &age.Stanza{Type: labelStanza, Args: []string{named.checksum()}}}}
	for _, r := range readers[1:] {
		to = append(to, r.to)
	}
	for name, key := range keysOf(t, s) {
		sealed, err := seal([]byte(key), to...)
		must(t, err)
		must(t, os.WriteFile(s.look().path(name+sealedSuffix), sealed, 0o600))
	}
}

func TestReadersOfReleasedFiles(t *testing.T) {
	alice, bob := agePerson(t), agePerson(t)
	one, both := specFor(alice), specFor(alice, bob)
	for name, c := range map[string]struct {
		listed, claimed, actual Spec
		want                    string
	}{
		"unchanged":               {both, both, both, "0 0 false"},
		"added to both lists":     {both, one, one, "1 0 true"},
		"removed from both lists": {one, both, both, "1 1 true"},
		"a further stanza":        {one, one, both, "1 1 true"},
	} {
		s := alice.open(filepath.Join(t.TempDir(), "pki"))
		_, _, err := s.Ensure(t.Context(), c.listed)
		must(t, err)
		sealAsReleased(t, s, c.claimed, c.actual)
		change, err := s.Share(t.Context(), c.listed)
		must(t, err)
		if got := fmt.Sprint(len(change.Added), len(change.Removed), change.Pending); got != c.want || len(s.Exposure(c.listed).Former) != len(change.Removed) {
			t.Errorf("%s: %+v, %+v", name, change, s.Exposure(c.listed))
		}
	}
}

func TestRemovalDuringARotation(t *testing.T) {
	key, err := age.GenerateHybridIdentity()
	must(t, err)
	other, err := age.GenerateHybridIdentity()
	must(t, err)
	alice := person{key.Recipient().String(), filepath.Join(t.TempDir(), "identity")}
	must(t, os.WriteFile(alice.file, []byte(key.String()), 0o600))
	s, spec := alice.open(usedDirectory(t)), specFor(alice)
	_, err = s.Share(t.Context(), specFor(alice, person{public: other.Recipient().String()}))
	must(t, err)
	_, err = s.Share(t.Context(), spec)
	must(t, err)
	for _, newCAKnown := range []bool{true, false} {
		if e := s.Exposure(spec); len(e.Former) != 1 || e.NewCAKnown != newCAKnown {
			t.Errorf("before a rotation: %+v", e)
		}
		must(t, rotate(t, s, spec))
	}
	if e := s.Exposure(spec); len(e.Former) > 0 {
		t.Errorf("after two rotations: %+v", e)
	}
}

func TestDamagedClientOfTheNewCAIsReplaced(t *testing.T) {
	s := Open(usedDirectory(t), Keys{})
	must(t, os.Truncate(s.look().path(nextClient+".crt"), 0))
	_, err := s.StartRotation(t.Context(), specFor())
	must(t, err)
	now, err := s.Rotation(t.Context())
	must(t, err)
	_, err = parseLeaf(now.NewClient)
	must(t, err)
}

func TestEveryNewDirectoryKeepsKeysOutOfGit(t *testing.T) {
	from, spec := filepath.Join(t.TempDir(), "pki"), specFor()
	bundle, _, err := Open(from, Keys{}).Ensure(t.Context(), spec)
	must(t, err)
	recovered, copied, requested := t.TempDir(), t.TempDir(), t.TempDir()
	_, _, err = Open(recovered, Keys{}).Restore(t.Context(), spec, Found{CA: bundle.CA, Hosts: bundle.Hosts})
	must(t, err)
	for _, name := range []string{caCert, caKey} {
		copyFile(t, filepath.Join(from, name), filepath.Join(copied, name))
		_, err = Open(requested, Keys{}).Requests(t.Context(), spec, nil)
		must(t, err)
	}
	mustEnsure(t, copied, spec)
	for dir, want := range map[string]string{recovered: ignoreAll, copied: ignoreKeys, requested: ignoreAll} {
		if got := contents(t, dir)[gitignore]; got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
