package pki

import (
	"cmp"
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"time"
)

// Import puts the CA of a cluster that somebody else has made into the
// directory, with its key in PEM. What is there already is kept; another CA is
// an error. Of several certificates the one that belongs to the key signs.
func (s *Store) Import(ctx context.Context, cert, key []byte) (changes []Change, err error) {
	bundle, err := signerFirst(cert, key)
	if err != nil {
		return nil, &Error{fmt.Errorf("import the CA: %w", err), "use a CA certificate and a CA key that belong together"}
	}
	err = s.locked(ctx, func(d directory) error {
		have, err := d.read(caCert)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			// Before its key: a key alone would be taken for that of a CA whose
			// certificate is still to be made.
			if err := d.write(caCert, bundle, publicMode); err != nil {
				return err
			}
			changes = append(changes, Change{caCert, reasonMissing})
		case err != nil:
			return err
		default:
			certs, err := parseCAs(have)
			if err != nil || !holds(certs, bundle) {
				return &Error{fmt.Errorf("%s is a different CA than the one to import", d.path(caCert)), "set pki.dir to another directory"}
			}
		}
		there, err := d.exists(caKey)
		if err != nil || there {
			return err
		}
		changes = append(changes, Change{caKey, reasonMissing})
		return d.write(caKey, key, secretMode)
	})
	return changes, err
}

// signerFirst returns the certificates of a bundle, the one of the key first.
func signerFirst(bundle, key []byte) ([]byte, error) {
	certs, err := parseCAs(bundle)
	if err != nil {
		return nil, err
	}
	failed := []error{}
	for i := range certs {
		certs[0], certs[i] = certs[i], certs[0]
		var text []byte
		for _, c := range certs {
			text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
		}
		if _, err := parseAuthority(text, key); err != nil {
			failed = append(failed, err)
			continue
		}
		return text, nil
	}
	return nil, failed[0]
}

// HasKey says whether the directory holds the CA key, in clear or
// encrypted.
func (s *Store) HasKey() (bool, error) { return s.look().exists(caKey) }

// TemporaryClient returns a pair for muster's own user that is valid for a day, and writes no file.
// Without a CA and its key, a CA that is discarded signs it.
func TemporaryClient(cert, key []byte) (pair Pair, err error) {
	const lifetime = 24 * time.Hour
	switch {
	case len(cert) == 0:
		if key, err = newKey(ECDSAP256); err == nil {
			cert, err = selfSign(key, lifetime)
		}
	default:
		cert, err = signerFirst(cert, key)
	}
	if err != nil {
		return pair, err
	}
	ca, err := parseAuthority(cert, key)
	if err != nil || ca.key == nil {
		return pair, cmp.Or(err, ErrKeyMissing)
	}
	return ca.issue(client(HealthcheckUser), ECDSAP256, time.Now(), lifetime)
}
