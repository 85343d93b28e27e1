package pki

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
)

// Sharing is what has to change so that exactly some recipients can decrypt the keys of a directory.
type Sharing struct {
	Added, Removed []Recipient
	// Keys are the keys to encrypt, or to encrypt again, by path.
	Keys []string
	// Pending says that Share has something to do, if only to complete a run that was killed.
	Pending bool
}

// Sharing says what Share would do, and returns the error that Share would. It changes nothing.
func (s *Store) Sharing(spec Spec) (Sharing, error) {
	change, _, err := s.look().sharing(spec)
	return change, err
}

func (d directory) sharing(spec Spec) (change Sharing, want recipients, err error) {
	have, err := d.recipients()
	if err != nil {
		return change, nil, err
	}
	if len(spec.Recipients) == 0 {
		if len(have) > 0 || len(d.sealedKeys()) > 0 {
			err = &Error{fmt.Errorf("the keys in %s are encrypted for recipients, but the inventory has no pki.recipients", d.root),
				"get the current inventory, or run muster certs decrypt-key to store the keys without encryption"}
		}
		return change, nil, err
	}
	if want, err = parseRecipients(spec.Recipients); err != nil {
		return change, nil, err
	}
	if change, err = d.compareReaders(have, want); err != nil {
		return change, nil, err
	}
	list, _ := d.read(caRecipients) // it was read above
	if change.Pending = len(change.Keys) > 0 || !bytes.Equal(list, want.text()) || !d.admitsGit(); change.Pending {
		err = d.checkAccess(want)
	}
	return change, want, err
}

// compareReaders finds who gains or loses some key. It asks the key files, because the commit that
// changes the inventory can change the list, too.
func (d directory) compareReaders(listed, want recipients) (change Sharing, err error) {
	var readAll recipients
	readSome := slices.Clone(listed)
	for i, name := range d.keys() {
		if err := d.checkForms(name, nil); err != nil {
			return change, err
		}
		var readers recipients
		if d.has(name + sealedSuffix) {
			if readers, err = d.readers(name, listed, want); err != nil {
				return change, err
			}
			if len(readers) == 0 {
				readers = recipients{{name: "an unknown key that may decrypt " + printable(name) + sealedSuffix}}
			}
		}
		if i == 0 {
			readAll = readers
		}
		readAll, readSome = readAll.and(readers), append(readSome, readers.without(readSome)...)
		if d.has(name) || readers.checksum() != want.checksum() {
			change.Keys = append(change.Keys, name)
		}
	}
	change.Added, change.Removed = want.without(readAll), readSome.without(want)
	if len(change.Removed) > 0 { // every file records the removal
		change.Keys = d.keys()
	}
	return change, nil
}

// checkForms refuses a key whose two forms differ, because either may be the only copy. git leaves
// the keys from before the conversion in every other checkout. Without a vault, a key that
// EncryptKey has encrypted is not compared.
func (d directory) checkForms(name string, v *vault) error {
	plain, err := d.readFile(name)
	if err != nil || !d.has(name+sealedSuffix) {
		return nil //nolint:nilerr // there is one form
	}
	key, err := d.read(name)
	if sealed := sealedPart(plain); err == nil && sealed != nil {
		if v == nil {
			return nil
		}
		plain, err = v.open(name, sealed)
	}
	if err != nil || bytes.Equal(key, plain) {
		return err
	}
	return &Error{fmt.Errorf("%s is not the key in %s, which muster uses", d.path(name), name+sealedSuffix),
		"move the .key files out of the directory, and delete them when muster certs check finds no problem"}
}

// checkAccess refuses recipients among which the user is not.
func (d directory) checkAccess(want recipients) error {
	probe, err := want.seal(nil, nil)
	if err == nil {
		_, err = d.ring.open("the keys for pki.recipients", probe)
	}
	if !errors.Is(err, errNoMatch) {
		return err
	}
	tried := "no identity was found"
	if len(d.ring.files) > 0 {
		tried = "it has no public key of " + strings.Join(d.ring.files, ", ")
	}
	return &Error{fmt.Errorf("pki.recipients would lock you out of %s: %s", d.root, tried),
		"add your public key to pki.recipients, or pass your private key with --ca-identity; to leave, let another recipient apply the inventory"}
}

// Share encrypts every key of the directory for exactly the recipients of the spec, and lets git
// track the directory. The user must be a recipient. A run that is killed loses no key, and
// the next one completes it. Without recipients it changes nothing.
func (s *Store) Share(ctx context.Context, spec Spec) (change Sharing, err error) {
	if change, err = s.Sharing(spec); err != nil || !change.Pending {
		return change, err
	}
	err = s.locked(ctx, func(d directory) (err error) {
		change, err = s.share(d, spec)
		return err
	})
	return change, err
}

func (s *Store) share(d directory, spec Spec) (Sharing, error) {
	change, want, err := d.sharing(spec)
	if err != nil || !change.Pending {
		return change, err
	}
	keys, err := s.decrypted(d, change.Keys)
	if err != nil {
		return change, err
	}
	// The first list comes before the keys, so that no later run writes one without encryption.
	// A changed list comes after them, so that a repeated run still knows the removed recipients.
	if have, _ := d.recipients(); len(have) == 0 {
		if err := d.write(caRecipients, want.text(), publicMode); err != nil {
			return change, err
		}
	}
	former := d.former(change.Removed)
	for i, name := range change.Keys {
		switch {
		case len(change.Removed) == 0 && d.header(name).checksum == want.checksum(): // writing it again would be a change for git
			err = d.removeFile(name)
		case isVersion(name):
			err = d.writeKey(name, keys[i], want, d.formerReaders(name, change.Removed, former))
		default:
			err = d.writeKey(name, keys[i], want, former)
		}
		if err != nil {
			return change, fmt.Errorf("encrypt %s: %w", d.path(name), err)
		}
	}
	if err := errors.Join(d.removeTemporary(), d.admitGit()); err != nil {
		return change, err
	}
	return change, d.write(caRecipients, want.text(), publicMode)
}

// shareNew gives a directory without keys its recipients, before the first key is written.
func (s *Store) shareNew(d directory, spec Spec) error {
	if len(spec.Recipients) == 0 || len(d.keys()) > 0 {
		return nil
	}
	_, err := s.share(d, spec)
	return err
}

// decrypted returns keys in PEM, also those that EncryptKey has encrypted.
func (s *Store) decrypted(d directory, names []string) ([][]byte, error) {
	keys := make([][]byte, len(names))
	for i, name := range names {
		if err := d.checkForms(name, &s.vault); err != nil {
			return nil, err
		}
		key, err := d.read(name)
		if sealed := sealedPart(key); err == nil && sealed != nil {
			key, err = s.vault.open(name, sealed)
		}
		if err != nil {
			return nil, err
		}
		keys[i] = key
	}
	return keys, nil
}

// removeTemporary removes the keys that killed runs have left under temporary names.
func (d directory) removeTemporary() error {
	for _, dir := range []string{"", "*/", "*/*/"} {
		files, _ := fs.Glob(os.DirFS(d.root), dir+temporaryName("*.key")) // the pattern is valid
		for _, file := range files {
			if err := d.removeFile(file); err != nil {
				return err
			}
		}
	}
	return nil
}

// unshare stores every key that is encrypted for recipients without encryption. git keeps ignoring them.
func (s *Store) unshare(d directory) error {
	names := d.sealedKeys()
	keys, err := s.decrypted(d, names)
	if err != nil {
		return err
	}
	for i, name := range names {
		if err := d.writeKey(name, keys[i], nil, nil); err != nil {
			return err
		}
	}
	return nil
}

// Shared reports whether keys of the directory are encrypted for recipients.
func (s *Store) Shared() bool { return len(s.look().sealedKeys()) > 0 }

// Unlock returns an error if the user cannot decrypt the keys of the directory, or those that a
// directory without keys would get.
func (s *Store) Unlock(spec Spec) error {
	d := s.look()
	if _, err := d.recipients(); err != nil {
		return err
	}
	if sealed := d.sealedKeys(); len(sealed) > 0 {
		_, err := d.read(sealed[0])
		return err
	}
	if len(spec.Recipients) == 0 || slices.ContainsFunc(d.keys(), d.has) {
		return nil
	}
	_, err := s.Sharing(spec)
	return err
}
