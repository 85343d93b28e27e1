package pki

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"filippo.io/age"
)

// EncryptKey encrypts the CA key and the saved keys of Kubernetes at rest: for age recipients
// ("age1..."), or, without any, by the passphrase that newPassphrase returns.
// A key that is already encrypted is decrypted and encrypted again.
func (s *Store) EncryptKey(ctx context.Context, recipients []string, newPassphrase func(question string) ([]byte, error)) error {
	text := strings.Join(recipients, "\n") + "\n"
	var to []age.Recipient
	if len(recipients) > 0 {
		var err error
		if to, err = recipientsOfCAKey(text); err != nil {
			return &Error{fmt.Errorf("encrypt the CA key: %w", err), "pass recipients in the form that age-keygen prints: age1..."}
		}
	}
	return s.locked(ctx, func(d directory) error {
		if all, _ := d.recipients(); len(all) > 0 || len(d.sealedKeys()) > 0 {
			return &Error{fmt.Errorf("all keys in %s are already encrypted for pki.recipients", s.dir), "to change who can decrypt them, edit that list and run muster apply"}
		}
		keys, err := s.openKeys(d)
		if err != nil {
			return err
		}
		next := &vault{keys: Keys{Passphrase: newPassphrase}} // not the passphrase that may have opened the old key
		if to == nil {
			passphrase, err := next.ask("new passphrase for the CA key")
			if err != nil {
				return fmt.Errorf("encrypt the CA key: %w", err)
			}
			recipient, err := s.vault.keys.recipient(passphrase)
			if err != nil {
				return err
			}
			to = []age.Recipient{recipient}
		}
		// They come before the CA key, so that a killed run leaves none under a passphrase that the user takes for obsolete.
		if err := s.encryptVersions(d, to, next); err != nil {
			return err
		}
		if len(recipients) > 0 {
			if err := d.write(caRecipients, []byte(text), publicMode); err != nil {
				return err
			}
		}
		for name, key := range keys {
			if err := d.writeSealed(name, key, to); err != nil {
				return err
			}
		}
		if len(recipients) == 0 {
			return d.remove(caRecipients)
		}
		return nil
	})
}

func (d directory) writeSealed(name string, key []byte, to []age.Recipient) error {
	sealed, err := seal(key, to...)
	if err == nil && isVersion(name) {
		sealed = wrapVersion(key, sealed)
	}
	if err == nil {
		err = d.write(name, sealed, secretMode)
	}
	if err != nil {
		return fmt.Errorf("encrypt %s: %w", name, err)
	}
	return nil
}

// encryptVersions encrypts the keys of Kubernetes. It changes none unless it can read all.
func (s *Store) encryptVersions(d directory, to []age.Recipient, next *vault) error {
	plain, old := map[string][]byte{}, s.vault.passphrase
	for _, name := range d.allVersions() {
		content, err := d.read(name)
		if err != nil {
			return err
		}
		plain[name], err = s.openVersion(name, content)
		if err != nil && next.passphrase != "" { // a killed run may have given it the new passphrase
			s.vault.passphrase = old
			if key, failed := next.open(name, sealedPart(content)); failed == nil {
				plain[name], err = key, nil
			}
		}
		if err != nil {
			return err
		}
	}
	for name, key := range plain {
		if err := d.writeSealed(name, key, to); err != nil {
			return err
		}
	}
	return d.removeTemporary()
}

// decryptVersions stores the keys of Kubernetes without encryption.
func (s *Store) decryptVersions(d directory) error {
	names := d.allVersions()
	keys, err := s.decrypted(d, names)
	for i := 0; err == nil && i < len(names); i++ {
		err = d.writeKey(names[i], keys[i], nil, nil)
	}
	return err
}

// recipientsOfCAKey reads the list that EncryptKey writes.
func recipientsOfCAKey(text string) (to []age.Recipient, err error) {
	all, err := parseRecipients(withoutComments(text))
	if err == nil && len(all) == 0 {
		err = errors.New("there is no recipient")
	}
	for _, r := range all {
		to = append(to, r.to)
	}
	return to, err
}

// DecryptKey removes the encryption of the CA key and of the keys of Kubernetes, and that which Share has given to all keys.
func (s *Store) DecryptKey(ctx context.Context) error {
	return s.locked(ctx, func(d directory) error {
		wasShared, err := d.recipients()
		if err == nil {
			err = s.unshare(d)
		}
		if err != nil {
			return err
		}
		if len(wasShared) > 0 && !d.has(caKey) { // an external CA
			return d.remove(caRecipients)
		}
		keys, err := s.openKeys(d)
		if err != nil {
			return err
		}
		if err := s.decryptVersions(d); err != nil {
			return err
		}
		if err := d.remove(caRecipients); err != nil {
			return err
		}
		for name, key := range keys {
			if err := d.write(name, key, secretMode); err != nil {
				return err
			}
		}
		return nil
	})
}

// openKeys returns the CA key, and those of a rotation, decrypted.
func (s *Store) openKeys(d directory) (map[string][]byte, error) {
	keys := map[string][]byte{}
	for _, name := range []string{caKey, nextKey, retiredKey} {
		key, err := d.read(name)
		switch {
		case errors.Is(err, fs.ErrNotExist) && name != caKey:
			continue
		case errors.Is(err, fs.ErrNotExist):
			return nil, &Error{fmt.Errorf("there is no CA key in %s", s.dir), "set pki.dir to the certificate directory of the cluster"}
		case err == nil && isSealed(key):
			key, err = s.vault.open(name, key)
		}
		if err != nil {
			return nil, err
		}
		keys[name] = key
	}
	return keys, nil
}
