package pki

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"time"
)

// OpenClient reads what is needed to talk to the cluster as muster itself: the
// CA's certificate and the healthcheck client's pair. It changes nothing.
func OpenClient(dir string) (ca []byte, client Pair, err error) {
	return Open(dir, Keys{}).OpenClient()
}

// OpenClient is the function OpenClient for a directory whose keys may be encrypted for recipients.
func (s *Store) OpenClient() (ca []byte, client Pair, err error) {
	d, dir := s.look(), s.dir
	for _, file := range []struct {
		name string
		into *[]byte
	}{
		{caCert, &ca},
		{healthcheckClient + ".crt", &client.Cert},
		{healthcheckClient + ".key", &client.Key},
	} {
		text, err := d.read(file.name)
		if errors.Is(err, fs.ErrNotExist) {
			cause := fmt.Errorf("read the certificates in %s: %w", dir, err)
			if file.name == caCert {
				cause = fmt.Errorf("nothing is installed yet, or pki.dir is wrong: %s/%s: %w", dir, caCert, fs.ErrNotExist)
			}
			return nil, Pair{}, &Error{
				err:  cause,
				hint: "run muster apply to create them; if the cluster exists, set pki.dir to the directory that it was created with, or run muster certs recover",
			}
		}
		if explained := (*Error)(nil); errors.As(err, &explained) {
			return nil, Pair{}, err
		}
		if err != nil {
			return nil, Pair{}, fmt.Errorf("read the certificates in %s: %w", dir, err)
		}
		*file.into = text
	}
	return ca, client, nil
}

// ValidClient returns the healthcheck client's pair, or why no member can accept
// it. Unlike Examine, it also returns a pair that Ensure would replace.
func (s *Store) ValidClient() (Pair, error) {
	_, client, err := s.OpenClient()
	if err != nil {
		return Pair{}, err
	}
	cert, err := parseLeaf(client)
	if err == nil && time.Now().After(cert.NotAfter) {
		err = fmt.Errorf("it expired on %s", cert.NotAfter.Format(time.DateOnly))
	}
	if err != nil {
		return Pair{}, fmt.Errorf("use %s: %w", filepath.Join(s.dir, healthcheckClient+".crt"), err)
	}
	return client, nil
}
