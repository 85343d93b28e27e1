package pki

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"filippo.io/age"
	"golang.org/x/crypto/ssh"

	"muster/kvserver/test/support/tier"
)

// person is a public key and the file with its private key.
type person struct{ public, file string }

func agePerson(t *testing.T) person {
	t.Helper()
	i := identity(t)
	return person{i.Recipient().String(), identityFile(t, i)}
}

func sshPerson(t *testing.T, private any, passphrase string) person {
	t.Helper()
	block, err := ssh.MarshalPrivateKey(private, "")
	if passphrase != "" {
		block, err = ssh.MarshalPrivateKeyWithPassphrase(private, "", []byte(passphrase))
	}
	must(t, err)
	signer, err := ssh.NewSignerFromKey(private)
	must(t, err)
	p := person{strings.TrimSpace(string(ssh.MarshalAuthorizedKey(signer.PublicKey()))) + " me@laptop", filepath.Join(t.TempDir(), "id")}
	must(t, os.WriteFile(p.file, pem.EncodeToMemory(block), 0o600))
	return p
}

func ed25519Key(t *testing.T) ed25519.PrivateKey {
	t.Helper()
	_, private, err := ed25519.GenerateKey(nil)
	must(t, err)
	return private
}

func (p person) open(dir string) *Store { return Open(dir, Keys{IdentityFile: p.file}) }

func specFor(people ...person) Spec {
	spec := threeHosts()
	spec.Hosts = spec.Hosts[:1]
	for _, p := range people {
		spec.Recipients = append(spec.Recipients, p.public)
	}
	return spec
}

// contents returns the files of a directory, without the lock.
func contents(t *testing.T, dir string) map[string]string {
	t.Helper()
	all := map[string]string{}
	must(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() && name != lockFile {
			all[name] = string(readFile(t, filepath.Join(dir, name)))
		}
		return err
	}))
	return all
}

func checkNoPlainKey(t *testing.T, dir string) {
	t.Helper()
	for name, text := range contents(t, dir) {
		if strings.Contains(text, "PRIVATE KEY") {
			t.Errorf("%s is not encrypted", name)
		}
	}
}

func keysOf(t *testing.T, s *Store) map[string]string {
	t.Helper()
	all := map[string]string{}
	for _, name := range s.look().keys() {
		key, err := s.look().read(name)
		must(t, err)
		all[name] = string(key)
	}
	return all
}

func copyOf(t *testing.T, dir string) string {
	t.Helper()
	to := filepath.Join(t.TempDir(), "pki")
	must(t, os.CopyFS(to, os.DirFS(dir)))
	return to
}

// usedDirectory is not encrypted, in the middle of a rotation, and has further clients.
func usedDirectory(t *testing.T) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "pki")
	s := Open(dir, Keys{})
	mustEnsure(t, dir, specFor())
	_, _, err := s.Client(t.Context(), specFor(), "backup")
	must(t, err)
	_, _, err = s.Monitoring(t.Context(), specFor())
	must(t, err)
	_, err = s.StartRotation(t.Context(), specFor())
	must(t, err)
	copyFile(t, filepath.Join(dir, caKey), filepath.Join(dir, temporaryName(caKey)))
	return dir
}

func TestSharedDirectoryNeverHasAPlainKey(t *testing.T) {
	alice, dir := agePerson(t), filepath.Join(t.TempDir(), "pki")
	s, spec := alice.open(dir), specFor(alice)
	s.checkpoint = func(string) error { checkNoPlainKey(t, dir); return nil }
	before, _, err := s.Ensure(t.Context(), spec)
	must(t, err)
	_, _, err = s.Monitoring(t.Context(), spec)
	must(t, err)
	must(t, rotate(t, s, spec))
	after, due, err := s.Examine(spec)
	must(t, err)
	if change, err := s.Sharing(spec); err != nil || change.Pending || len(due) > 0 || bytes.Equal(before.CA, after.CA) {
		t.Errorf("after the rotation: %+v, %v, due %v", change, err, due)
	}
	// What earlier releases do before they create another CA.
	if _, err := age.ParseRecipients(bytes.NewReader(readFile(t, filepath.Join(dir, caRecipients)))); err == nil {
		t.Error("an earlier release can read the list of recipients")
	}
}

func TestShareKilledAnywhere(t *testing.T) {
	tier.Slow(t)
	alice, bob, carol := agePerson(t), agePerson(t), agePerson(t)
	plain := usedDirectory(t)
	want := keysOf(t, Open(plain, Keys{}))
	shared := copyOf(t, plain)
	_, err := alice.open(shared).Share(t.Context(), specFor(alice, bob))
	must(t, err)
	spec, killed := specFor(alice, carol), errors.New("killed")
	for _, from := range []string{plain, shared} {
		// A key takes three or four steps, so every fifth one meets each kind of step.
		for kill, ended := 1, false; !ended; kill += 5 {
			dir, steps := copyOf(t, from), 0
			s := alice.open(dir)
			s.checkpoint = func(string) error {
				if steps++; steps >= kill {
					return killed
				}
				return nil
			}
			_, err := s.Share(t.Context(), spec)
			if ended = err == nil; !ended && !errors.Is(err, killed) {
				t.Fatal(err)
			}
			if !maps.Equal(keysOf(t, alice.open(dir)), want) {
				t.Fatalf("step %d: a key is lost", kill)
			}
			change, err := alice.open(dir).Share(t.Context(), spec)
			must(t, err)
			if from == shared && len(change.Keys) > 0 && len(change.Removed) != 1 {
				t.Errorf("step %d: the second run does not know who was removed", kill)
			}
			checkNoPlainKey(t, dir)
			if !maps.Equal(keysOf(t, carol.open(dir)), want) {
				t.Fatalf("step %d: the added person reads other keys", kill)
			}
			for name := range want {
				if _, err := bob.open(dir).look().read(name); !errors.Is(err, errNoMatch) {
					t.Fatalf("step %d: the removed person reads %s: %v", kill, name, err)
				}
			}
		}
	}
}

func TestShareEncryptedCAKeyAndBack(t *testing.T) {
	alice, former := sshPerson(t, ed25519Key(t), ""), agePerson(t)
	for _, recipients := range [][]string{nil, {former.public}} {
		dir, asked := usedDirectory(t), 0
		keys := Keys{IdentityFile: former.file, DefaultIdentityFiles: []string{alice.file}, Passphrase: answers("secret", &asked), workFactor: 2}
		want := keysOf(t, Open(dir, keys))
		must(t, Open(dir, keys).EncryptKey(t.Context(), recipients, keys.Passphrase))
		_, err := Open(dir, keys).Share(t.Context(), specFor(alice))
		must(t, err)
		if !maps.Equal(keysOf(t, alice.open(dir)), want) {
			t.Error("the identity alone does not read the keys")
		}
		_, err = alice.open(dir).Share(t.Context(), specFor())
		wantError(t, err, "the inventory has no pki.recipients", "muster certs decrypt-key")
		wantError(t, alice.open(dir).EncryptKey(t.Context(), recipients, nil), "already encrypted", "muster apply")
		must(t, alice.open(dir).DecryptKey(t.Context()))
		if s := Open(dir, Keys{}); s.Shared() || s.look().has(caRecipients) || !maps.Equal(keysOf(t, s), want) {
			t.Error("the directory is not as it was")
		}
	}
}

func TestIdentities(t *testing.T) {
	rsaKey, err := rsa.GenerateKey(rand.Reader, 2048)
	must(t, err)
	withAge, withSSH, withRSA := agePerson(t), sshPerson(t, ed25519Key(t), ""), sshPerson(t, rsaKey, "")
	locked, stranger := sshPerson(t, ed25519Key(t), "secret"), agePerson(t)
	spec, dir := specFor(withAge, withSSH, withRSA, locked), filepath.Join(t.TempDir(), "pki")
	_, _, err = withAge.open(dir).Ensure(t.Context(), spec)
	must(t, err)
	before := contents(t, dir)
	types := func(text string) func(string) ([]byte, error) {
		return func(string) ([]byte, error) { return []byte(text), nil }
	}
	for name, c := range map[string]struct {
		keys       Keys
		text, hint string
	}{
		"rsa":              {keys: Keys{IdentityFile: withRSA.file}},
		"passphrase":       {keys: Keys{IdentityFile: locked.file, IdentityPassphrase: types("secret")}},
		"defaults":         {keys: Keys{DefaultIdentityFiles: []string{"missing", locked.file, stranger.file, withSSH.file}}},
		"none":             {Keys{DefaultIdentityFiles: []string{"missing"}}, "no identity was given", "--ca-identity"},
		"missing file":     {Keys{IdentityFile: "missing"}, "read the identity missing: no such file", "--ca-identity"},
		"no key":           {Keys{IdentityFile: filepath.Join(dir, caCert)}, "contains no age identity", "--ca-identity"},
		"key as its name":  {Keys{IdentityFile: string(readFile(t, withAge.file))}, "not the name of a file", "pass its path"},
		"stranger":         {Keys{IdentityFile: stranger.file}, "is among its recipients", "have another recipient apply the inventory"},
		"wrong passphrase": {Keys{IdentityFile: locked.file, IdentityPassphrase: types("guess")}, "is wrong", "right passphrase"},
		"no terminal":      {Keys{IdentityFile: locked.file}, "has a passphrase", "MUSTER_CA_IDENTITY_PASSPHRASE"},
	} {
		t.Run(name, func(t *testing.T) {
			_, _, err := Open(dir, c.keys).Ensure(t.Context(), spec)
			if c.text == "" {
				must(t, err)
			} else if wantError(t, err, c.text, c.hint); errors.Is(err, fs.ErrNotExist) {
				t.Error("the error can be taken for a missing key")
			}
			if !maps.Equal(contents(t, dir), before) {
				t.Error("the directory has changed")
			}
		})
	}
}

func TestShareRefuses(t *testing.T) {
	alice, bob := agePerson(t), agePerson(t)
	plain := usedDirectory(t)
	shared := copyOf(t, plain)
	_, err := alice.open(shared).Share(t.Context(), specFor(alice, bob))
	must(t, err)
	with := func(name, text string) string {
		dir := copyOf(t, shared)
		must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
		return dir
	}
	for _, c := range []struct {
		dir        string
		spec       Spec
		text, hint string
	}{
		{t.TempDir(), specFor(bob), "would lock you out", "add your public key"},
		{plain, specFor(bob), "would lock you out", "add your public key"},
		{shared, specFor(bob), "would lock you out", "let another recipient"},
		{with(caKey, contents(t, plain)[nextKey]), specFor(alice), "is not the key in ca.key.age", "move the .key files"},
		{with(caKey+sealedSuffix, "<<<<<<< HEAD\n"), specFor(alice), "merge conflict", "version control"},
		{with(caRecipients, listHeader+"\n<<<<<<< HEAD\n"), specFor(alice), "merge conflict", "version control"},
		{with(caRecipients, "format 3\n"), specFor(alice), "has format 3", "use the muster version"},
	} {
		before := contents(t, c.dir)
		_, err := alice.open(c.dir).Share(t.Context(), c.spec)
		if wantError(t, err, c.text, c.hint); !maps.Equal(contents(t, c.dir), before) {
			t.Errorf("%v: the directory has changed", err)
		}
	}
}

func TestParseRecipientRefuses(t *testing.T) {
	ecdsaKey, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	good := agePerson(t).public
	for text, want := range map[string]string{
		identity(t).String():              "is a private key",
		good[:len(good)-1]:                "typing error",
		good + "\n" + good:                "more than one line",
		"~/.ssh/id_ed25519.pub":           "is not a public key",
		sshPerson(t, ecdsaKey, "").public: "cannot be used for encryption",
	} {
		if _, err := ParseRecipient(text); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), text) {
			t.Errorf("error %v, want %q", err, want)
		}
	}
}

func TestSharedDirectoryInGit(t *testing.T) {
	alice, repository, clone := agePerson(t), t.TempDir(), t.TempDir()
	git := func(args ...string) {
		t.Helper()
		if output, err := exec.Command("git", slices.Concat([]string{"-C", repository, "-c", "user.name=a", "-c", "user.email=a@example.com"}, args)...).CombinedOutput(); err != nil {
			t.Fatalf("git %v: %v\n%s", args, err, output)
		}
	}
	git("init", "--quiet")
	dir, spec := filepath.Join(repository, "pki"), specFor(alice)
	must(t, os.Rename(usedDirectory(t), dir))
	copyFile(t, filepath.Join(dir, caKey), filepath.Join(dir, "ca.key.bak"))
	copyFile(t, filepath.Join(dir, caKey), filepath.Join(dir, "identity.key"))
	_, err := alice.open(dir).Share(t.Context(), spec)
	must(t, err)
	if !alice.open(dir).look().has("identity.key") {
		t.Error("a key of the user was encrypted")
	}
	want, _, err := alice.open(dir).Examine(spec)
	must(t, err)
	_, err = alice.open(dir).Export(filepath.Join(repository, "export"), ExportOf(want.CA, "client", want.HealthcheckClient))
	must(t, err)
	git("add", "--all")
	git("commit", "--quiet", "--message=keys")
	git("clone", "--quiet", "--config=core.autocrlf=true", ".", clone)
	must(t, os.RemoveAll(filepath.Join(clone, ".git")))
	checkNoPlainKey(t, clone)
	s := alice.open(filepath.Join(clone, "pki"))
	if !bytes.Contains(readFile(t, filepath.Join(s.dir, caKey+sealedSuffix)), []byte("\r\n")) {
		t.Fatal("the checkout has kept the line endings")
	}
	got, made, err := s.Ensure(t.Context(), spec)
	must(t, err)
	if change, err := s.Sharing(spec); err != nil || change.Pending || len(made) > 0 || !sameBundle(got, want) {
		t.Errorf("the checkout differs: %+v, %v, made %v", change, err, made)
	}
	in, err := s.Inspect(spec)
	must(t, err)
	if got := fmt.Sprintf("%s %s %s", in.Phase, in.CAKey, problemsOf(in, caCert)); got != "trusting encrypted " {
		t.Errorf("inspection: %q", got)
	}
	must(t, rotate(t, s, spec))
}

// git leaves the ignored keys in a checkout when it brings the converted directory.
func TestShareRemovesKeysFromBeforeTheConversion(t *testing.T) {
	alice, plain := agePerson(t), usedDirectory(t)
	dir := copyOf(t, plain)
	_, err := alice.open(dir).Share(t.Context(), specFor(alice))
	must(t, err)
	want := contents(t, dir)
	copyFile(t, filepath.Join(plain, caKey), filepath.Join(dir, caKey))
	_, err = alice.open(dir).Share(t.Context(), specFor(alice))
	if err != nil || !maps.Equal(contents(t, dir), want) {
		t.Errorf("the directory differs from the converted one: %v", err)
	}
}

func TestSharedDirectoryOfAnExternalCA(t *testing.T) {
	alice, dir := agePerson(t), filepath.Join(t.TempDir(), "pki")
	spec := specFor(alice)
	spec.External = true
	requests, err := alice.open(dir).Requests(t.Context(), spec, nil)
	must(t, err)
	checkNoPlainKey(t, dir)
	if keys := keysOf(t, alice.open(dir)); len(keys) != 4 || len(requests) != 4 {
		t.Errorf("%d keys for the requests %q", len(keys), requests)
	}
}
