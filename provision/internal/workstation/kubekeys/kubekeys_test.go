package kubekeys

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/crypto/nacl/secretbox"

	"muster/pki"
	"muster/provision/inventory"
	"muster/provision/snapshot"
)

func secret(seed string) []byte { return bytes.Repeat([]byte(seed), 32) }

// pair returns a private key and its public key, which stands in for a certificate.
func pair(t *testing.T, seed string) (private, public []byte) {
	key := ed25519.NewKeyFromSeed(secret(seed))
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err == nil {
		public, err = x509.MarshalPKIXPublicKey(key.Public())
	}
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}), pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: public})
}

func keyed(kind, name, seed string) string {
	return fmt.Sprintf("{%s: {keys: [{name: %q, secret: %s}]}}", kind, name, base64.StdEncoding.EncodeToString(secret(seed)))
}

func config(resources string, providers ...string) []byte {
	return fmt.Appendf(nil, "kind: EncryptionConfiguration\nresources: [{resources: [%s], providers: [%s]}]\n", resources, strings.Join(providers, ", "))
}

// installation has a CA, a key for service accounts and an encryption key, each by its seed.
func installation(t *testing.T, ca, account, encryption string) Set {
	s := Set{Encryption: config("secrets", keyed("aescbc", "key-"+encryption, encryption))}
	s[CAKey], s[CACert] = pair(t, ca)
	s[AccountKey], s[AccountPublicKey] = pair(t, account)
	return s
}

type workstation struct {
	*testing.T
	cluster *inventory.Cluster
}

func newWorkstation(t *testing.T) workstation {
	return workstation{t, &inventory.Cluster{Name: "prod", PKI: inventory.PKI{Dir: filepath.Join(t.TempDir(), "my pki")}}}
}

func (w workstation) load() *Saved {
	w.Helper()
	saved, err := Load(pki.Open(w.cluster.PKI.Dir, pki.Keys{}), w.cluster)
	if err != nil {
		w.Fatal(err)
	}
	return saved
}

// apply saves twice, and the second time there must be nothing to do.
func (w workstation) apply(versions int, allRead bool, machines ...Set) {
	w.Helper()
	var live []Live
	for _, files := range machines {
		live = append(live, Live{"cp", files})
	}
	for _, want := range []int{versions, 0} {
		saved := w.load()
		missing := saved.Plan(live, allRead)
		if len(missing) != want {
			w.Fatalf("%d versions are to be saved, want %d", len(missing), want)
		}
		for _, v := range missing {
			if err := saved.Save(w.Context(), pki.Open(w.cluster.PKI.Dir, pki.Keys{}), v); err != nil {
				w.Fatal(err)
			}
		}
	}
}

// putsBack expects the files of a set, and the names of encryption keys in their order.
func (w workstation) putsBack(want Set, keys string) {
	w.Helper()
	files, err := w.load().Files()
	if err != nil {
		w.Fatal(err)
	}
	got := Set{}
	for _, f := range files {
		got[f.Name] = f.Content
	}
	if described := describe(w.T, got[Encryption]); described != "[secrets] "+keys {
		w.Errorf("the encryption keys are %s, want %s", described, keys)
	}
	if got[Encryption] = want[Encryption]; !got.equal(want) {
		w.Errorf("%q differ", got.differences(want))
	}
}

func describe(t *testing.T, text []byte) string {
	c, err := parseConfiguration(text)
	if err != nil {
		t.Fatal(err)
	}
	var words []string
	for _, e := range c.Entries {
		words = append(words, fmt.Sprint(e.Resources))
		for _, p := range e.readers() {
			for kind, s := range p {
				if len(s.Keys) > 0 {
					kind = s.Keys[0].Name
				}
				words = append(words, kind)
			}
		}
	}
	return strings.Join(words, " ")
}

func TestNewInstallationReplacesNothing(t *testing.T) {
	for name, seeds := range map[string][2]string{"all keys": {"x", "y"}, "only the service accounts": {"a", "y"}, "only the CA": {"x", "b"}} {
		t.Run(name, func(t *testing.T) {
			w, old, fresh := newWorkstation(t), installation(t, "a", "b", "1"), installation(t, seeds[0], seeds[1], "2")
			w.apply(1, true, old)
			w.apply(1, true, fresh)
			w.putsBack(old, "key-1 key-2")
			if d := w.load().Compare(fresh); len(d.Replaced) == 0 {
				t.Errorf("got %+v", d)
			}
			_, accept, _ := strings.Cut(Choice(w.cluster), "after this: ")
			if out, err := exec.Command("sh", "-c", accept).CombinedOutput(); err != nil {
				t.Fatalf("%s: %v: %s", accept, err, out)
			}
			w.apply(1, true, fresh)
			w.putsBack(fresh, "key-2 key-1")
		})
	}
}

func TestRotationOfTheCAIsFollowed(t *testing.T) {
	w, before, after := newWorkstation(t), installation(t, "a", "b", "1"), installation(t, "x", "b", "1")
	both := maps.Clone(before)
	both[CACert] = append(bytes.Clone(before[CACert]), after[CACert]...)
	for _, phase := range []Set{before, both, after} {
		w.apply(1, true, phase)
	}
	w.putsBack(after, "key-1")
}

func TestMachinesThatDisagree(t *testing.T) {
	w, old, changed := newWorkstation(t), installation(t, "a", "b", "1"), installation(t, "a", "b", "2")
	keyless := maps.Clone(old)
	delete(keyless, CAKey)
	w.apply(1, true, keyless, old)
	w.apply(0, true, keyless)
	w.apply(1, true, changed, old)
	w.apply(0, false, old) // the other machine cannot be read
	w.putsBack(changed, "key-2 key-1")
	w.apply(1, true, old, old) // the change was taken back
	w.putsBack(old, "key-1 key-2")
}

// An outdated checkout saves the keys of a new installation, and git merges the two directories.
func TestMergeOfCheckouts(t *testing.T) {
	current, outdated, old := newWorkstation(t), newWorkstation(t), installation(t, "a", "b", "1")
	current.apply(1, true, old)
	outdated.apply(1, true, installation(t, "x", "y", "2"))
	files, _ := filepath.Glob(filepath.Join(outdated.cluster.PKI.Dir, "kubernetes/prod/*"))
	if err := os.Rename(files[0], filepath.Join(current.cluster.PKI.Dir, "kubernetes/prod/29990101T000000Z.key")); err != nil {
		t.Fatal(err)
	}
	current.putsBack(old, "key-1 key-2")
	later := installation(t, "a", "b", "3")
	current.apply(1, true, later)
	current.putsBack(later, "key-3 key-2 key-1")
}

func TestUnreadableVersions(t *testing.T) {
	for content, want := range map[string]string{
		`{"format": 3}`: "has format 3", `{"format": 1, "files": {"sa.key": secret`: "is damaged",
		`{"format": 1, "files": {"../x": "eA=="}}`: "is damaged",
	} {
		w := newWorkstation(t)
		store := pki.Open(w.cluster.PKI.Dir, pki.Keys{})
		if err := store.SaveKubernetesKeys(t.Context(), "prod", []byte(content)); err != nil {
			t.Fatal(err)
		}
		if _, err := Load(store, w.cluster); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", content, err, want)
		}
	}
}

func TestOtherContentIsRefusedUnquoted(t *testing.T) {
	for _, name := range []string{AccountKey, Encryption} {
		if err := (Set{}).Add(name, []byte("resources: hush")); err == nil || strings.Contains(err.Error(), "hush") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestMerge(t *testing.T) {
	const vault = "{kms: {apiVersion: v2, name: vault, endpoint: 'unix:///kms', timeout: 3s}}"
	one, two := keyed("aescbc", "one", "1"), keyed("aesgcm", "two", "2")
	for _, c := range []struct {
		current, earlier []byte
		want             string
	}{
		{config("secrets", two), config("secrets", one, "{identity: {}}"), "[secrets] two one identity"},
		{config("secrets", one), config("secrets", keyed("aescbc", "one", "9")), "[secrets] one one"},
		{nil, config("secrets", one), "[secrets] identity one"},
		{config("secrets", two), config("secrets, configmaps", one), "[secrets] two one [configmaps] identity one"},
		{config("'*.*'", two), config("deployments.apps", one), "[*.*] two one"},
		{config("secrets", two), config("'*.'", one), "[secrets] two one [*.] identity two one"},
		{config("secrets", two), config("secrets", vault, one), "[secrets] two one"},
		{config("secrets", vault), config("secrets", one), "[secrets] kms one"},
	} {
		merged, err := merge(c.current, [][]byte{c.current, c.earlier, nil})
		if got := describe(t, merged); err != nil || got != c.want {
			t.Errorf("got %s, %v; want %s", got, err, c.want)
		}
		if again, _ := merge(merged, [][]byte{c.current, c.earlier}); !bytes.Equal(again, merged) {
			t.Errorf("a second merge changes\n%s\nto\n%s", merged, again)
		}
		if bytes.Contains(c.current, []byte("3s")) != bytes.Contains(merged, []byte("timeout: 3s")) {
			t.Errorf("the settings of the KMS have changed:\n%s", merged)
		}
	}
}

func TestOpen(t *testing.T) {
	const key, object = "/registry/secrets/a/b", "k8s\x00 of 16 bytes"
	block, _ := aes.NewCipher(secret("1"))
	gcm, _ := cipher.NewGCM(block)
	cbc := make([]byte, 2*aes.BlockSize)
	cipher.NewCBCEncrypter(block, cbc[:aes.BlockSize]).CryptBlocks(cbc[aes.BlockSize:], []byte(object))
	for kind, sealed := range map[string][]byte{
		"aescbc":    cbc,
		"aesgcm":    gcm.Seal(make([]byte, 12), make([]byte, 12), []byte(object), []byte(key)),
		"secretbox": secretbox.Seal(make([]byte, 24), []byte(object), new([24]byte), (*[32]byte)(secret("1"))),
	} {
		for _, c := range []struct {
			name, seed string
			length     int
			opens      bool
		}{{"k", "1", len(sealed), true}, {"k", "2", len(sealed), false}, {"other", "1", len(sealed), false}, {"k", "1", 3, false}} {
			openers, _ := openersOf(config("secrets", keyed(kind, c.name, c.seed)))
			name, opened := open(openers, snapshot.Record{Key: []byte(key), Value: append([]byte(magic+kind+":v1:k:"), sealed[:c.length]...)})
			if name != kind+":v1:k" || opened != c.opens {
				t.Errorf("%s, %+v: got %s, %t", kind, c, name, opened)
			}
		}
	}
	cipher.NewCBCEncrypter(block, cbc[:aes.BlockSize]).CryptBlocks(cbc[aes.BlockSize:], []byte("\x00k8s of 16 bytes"))
	if !openerOf("aescbc", base64.StdEncoding.EncodeToString(secret("1")))(nil, cbc) {
		t.Error("the right key does not open a compressed object")
	}
	openers, _ := openersOf(config("secrets", "{kms: {apiVersion: v2, name: vault}}", "{kms: {name: old}}"))
	for value, want := range map[string]bool{"kms:v2:vault:x": true, "kms:v1:old:x": true, "kms:v2:old:x": false, "no prefix": true} {
		if _, opened := open(openers, snapshot.Record{Value: []byte(magic + value)}); opened != want {
			t.Errorf("%s: got %t", value, opened)
		}
	}
}

func TestEqualNames(t *testing.T) {
	earlier, current := config("secrets", keyed("aescbc", "key", "1")), config("secrets", keyed("aescbc", "key", "2"))
	merged, _ := merge(current, [][]byte{earlier})
	swapped, _ := merge(earlier, [][]byte{current})
	if EqualNames(merged) == "" || EqualNames(current) != "" || EqualNames(config("secrets", keyed("aesgcm", "key", "1"), keyed("aesgcm", "key", "2"))) != "" {
		t.Fatal("only different aescbc keys with one name need a warning")
	}
	block, _ := aes.NewCipher(secret("1"))
	wrong, right, positions := namesakesIn(merged)[0], namesakesIn(swapped)[0], map[int]int{}
	for i := range 2560 {
		sealed := fmt.Appendf(nil, "%16dk8s\x00 an object\x02\x02", i)
		cipher.NewCBCEncrypter(block, sealed[:aes.BlockSize]).CryptBlocks(sealed[aes.BlockSize:], sealed[aes.BlockSize:])
		value := append([]byte(magic+"aescbc:v1:key:"), sealed...)
		if positions[wrong.shadowed(value)]++; right.shadowed(value) != 0 {
			t.Fatalf("value %d is misread although its key is the first", i)
		}
	}
	if len(positions) != 2 || positions[2] < 3 || positions[2] > 30 {
		t.Errorf("about 10 values should need key 2 first: %v", positions)
	}
}
