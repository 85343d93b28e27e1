package pki

import (
	"context"
	"encoding/json"
	"slices"

	"muster/pki/pemfile"
)

// The formats of a version of the keys of Kubernetes; docs/development/formats.md lists them.
const plainVersion, encryptedVersion = 1, 2

// version is the file of a version. An encrypted one keeps the fingerprints of its files readable, so that
// status and plan can compare them with the nodes without the passphrase.
type version struct {
	Format int               `json:"format"`
	Files  map[string][]byte `json:"files"`
	// Encrypted is the whole file of format 1, in the armor of age.
	Encrypted string `json:"encrypted,omitempty"`
}

// parseVersion returns the zero version for a damaged file, which its reader reports.
func parseVersion(content []byte) (v version) {
	if json.Unmarshal(content, &v) != nil {
		return version{}
	}
	return v
}

func (v version) text() []byte {
	text, _ := json.Marshal(v) // numbers, strings and bytes always encode
	return append(text, '\n')
}

// fingerprintsOf returns a file of format 1 without any secret.
func fingerprintsOf(content []byte) []byte {
	v := parseVersion(content)
	if v.Format == encryptedVersion {
		return version{Format: plainVersion, Files: v.Files}.text()
	}
	for name, file := range v.Files {
		v.Files[name] = pemfile.Fingerprint(file)
	}
	return version{Format: v.Format, Files: v.Files}.text()
}

// wrapVersion returns the file for a version and its encrypted form.
func wrapVersion(plain, sealed []byte) []byte {
	return version{Format: encryptedVersion, Files: parseVersion(fingerprintsOf(plain)).Files, Encrypted: string(sealed)}.text()
}

// sealedPart returns what EncryptKey has encrypted in a file: the CA key itself, or the content of a version. It is nil for other files.
func sealedPart(content []byte) []byte {
	if isSealed(content) {
		return content
	}
	if v := parseVersion(content); v.Format == encryptedVersion {
		return []byte(v.Encrypted)
	}
	return nil
}

func (s *Store) openVersion(name string, content []byte) ([]byte, error) {
	if sealed := sealedPart(content); sealed != nil {
		return s.vault.open(name, sealed)
	}
	return content, nil
}

// writeVersion gives a version the protection of the CA key.
func (s *Store) writeVersion(d directory, name string, plain []byte) error {
	content, err := s.vault.like(d, plain)
	if err != nil {
		return err
	}
	if isSealed(content) {
		content = wrapVersion(plain, content)
	}
	return d.write(name, content, secretMode)
}

// UnlockKubernetesKeys returns an error if SaveKubernetesKeys or KubernetesKeys would lack a passphrase or an identity.
func (s *Store) UnlockKubernetesKeys(cluster string) error {
	if _, err := s.KubernetesKeys(cluster); err != nil {
		return err
	}
	s.turn <- struct{}{}
	defer func() { <-s.turn }()
	_, err := s.vault.like(s.look(), nil)
	return err
}

// unencryptedVersions lists the versions that lack the protection of the CA key. Releases before 0.12.0 saved them so.
func (d directory) unencryptedVersions() []string {
	if sealed, _ := d.encryptedKey(); sealed == nil { // the command that needs the CA key reports a failed read
		return nil
	}
	return slices.DeleteFunc(d.allVersions(), func(name string) bool {
		content, _ := d.readFile(name) // a version that is encrypted for recipients has another name
		return parseVersion(content).Format != plainVersion
	})
}

// EncryptKubernetesKeys gives the saved keys of Kubernetes the protection of the CA key, if they lack it.
func (s *Store) EncryptKubernetesKeys(ctx context.Context) (changed bool, err error) {
	if len(s.look().unencryptedVersions()) == 0 {
		return false, nil
	}
	err = s.locked(ctx, func(d directory) error {
		for _, name := range d.unencryptedVersions() {
			plain, err := d.readFile(name)
			if err == nil {
				err = s.writeVersion(d, name, plain)
			}
			if err != nil {
				return err
			}
			changed = true
		}
		return d.removeTemporary()
	})
	return changed, err
}
