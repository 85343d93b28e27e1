package pki

import (
	"errors"
	"fmt"
	"io/fs"
)

// Examine says what Ensure would make, and returns what there is meanwhile: a
// certificate that Ensure would make is empty in the Bundle. It writes nothing
// and needs no CA key; a directory that does not exist holds nothing.
func (s *Store) Examine(spec Spec) (Bundle, []Change, error) {
	if err := spec.check(); err != nil {
		return Bundle{}, nil, err
	}
	run := &issuing{spec: spec, dir: s.look(), now: s.now()}
	bundle := Bundle{Hosts: map[string]HostPairs{}, Clients: map[string]Pair{}}
	if _, err := run.dir.checkContent(); err != nil {
		return Bundle{}, nil, err
	}
	cert, err := run.dir.read(caCert)
	noCA := errors.Is(err, fs.ErrNotExist)
	if err != nil && !noCA {
		return Bundle{}, nil, fmt.Errorf("read the CA certificate: %w", err)
	}
	if noCA && spec.External {
		return Bundle{}, nil, run.noExternalCA()
	}
	if noCA {
		run.changes = append(run.changes, Change{Path: caCert, Reason: reasonMissing})
	} else {
		if run.ca, err = parseAuthority(cert, nil); err != nil {
			return Bundle{}, nil, &Error{
				err:  fmt.Errorf("use the CA in %s: %w", s.dir, err),
				hint: "restore the ca.crt and ca.key that belong together, or set pki.dir to another directory",
			}
		}
		bundle.CA = cert
	}
	clients, err := run.dir.clients()
	if err != nil {
		return Bundle{}, nil, err
	}
	for _, want := range append(spec.leaves(), clients...) {
		pair, reason, err := Pair{}, reasonMissing, error(nil)
		if !noCA {
			pair, reason, err = run.existing(want)
		}
		if err != nil {
			return Bundle{}, nil, fmt.Errorf("read the certificate %s: %w", run.dir.path(want.certPath()), err)
		}
		if reason != "" && !noCA && !spec.External {
			if err := run.rehearse(want); err != nil {
				return Bundle{}, nil, err
			}
		}
		if reason != "" {
			pair = Pair{}
			run.changes = append(run.changes, Change{Path: want.certPath(), Reason: reason})
		}
		want.store(&bundle, pair)
	}
	return bundle, run.changes, nil
}
