package pki

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"muster/pki/pemfile"
)

// Found is what the hosts of a cluster still have of its certificates.
type Found struct {
	CA                []byte // PEM
	Hosts             map[string]HostPairs
	HealthcheckClient Pair
	// APIServerEtcdClient may be that of another cluster: it counts only when
	// one of the CAs has signed it.
	APIServerEtcdClient Pair
	// PartlyTrusted are further CAs, in PEM, that only some hosts trust.
	PartlyTrusted []byte
	// Abandoned is the result of AbandonedCAs.
	Abandoned []byte
	// SameCluster says that the hosts are known to be of the directory's cluster, whichever CA they have.
	SameCluster bool
}

// partlyTrustedCAs keeps a directory from counting as outdated for lack of these CAs. They may be
// of another cluster, so the name keeps them out of FormerCAs and Ours.
const partlyTrustedCAs = archiveDir + "/partly-trusted/ca.crt"

// inUse returns the CAs that have signed what was found. In the middle of a
// rotation there is another one, whose key is lost with the directory.
func (f Found) inUse() ([]byte, error) {
	certs, err := parseCAs(f.CA)
	if err != nil {
		return nil, fmt.Errorf("the CA of the hosts %w", err)
	}
	pairs := []Pair{f.HealthcheckClient}
	for _, h := range f.Hosts {
		pairs = append(pairs, h.Server, h.Peer)
	}
	var bundle []byte
	for _, ca := range certs {
		for _, pair := range pairs {
			cert, err := parseLeaf(pair)
			if err == nil && cert.CheckSignatureFrom(ca) == nil {
				bundle = append(bundle, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.Raw})...)
				break
			}
		}
	}
	if bundle == nil {
		return nil, &Error{errors.New("the CA that the hosts trust has signed none of their certificates"), "run muster certs check to see who signed them"}
	}
	return bundle, nil
}

// Restore writes what the hosts have, and the directory lacks, into the
// directory. Only a certificate that the hosts have renewed is replaced, and a directory that has missed
// a rotation of the CA catches up with it. The CA key and the
// certificates of further clients are on no host: what of the spec is still
// missing afterwards is returned, by path.
func (s *Store) Restore(ctx context.Context, spec Spec, found Found) (changes []Change, missing []string, err error) {
	if err := spec.check(); err != nil {
		return nil, nil, err
	}
	used, err := found.inUse()
	if err != nil {
		return nil, nil, err
	}
	ca, err := parseAuthority(used, nil)
	if err != nil {
		return nil, nil, fmt.Errorf("use the CA of the hosts: %w", err)
	}
	d := directory{root: s.dir, ring: s.ring, checkpoint: s.checkpoint}
	if err := d.adopt(spec); err != nil {
		return nil, nil, err
	}
	unlock, err := lock(ctx, s.dir)
	if err != nil {
		return nil, nil, err
	}
	defer unlock()
	if err := s.shareNew(d, spec); err != nil {
		return nil, nil, err
	}
	// The CA comes first: a directory that has it is recognized as ours.
	if changes, err = s.restoreCA(d, spec, found, used); err != nil {
		return nil, nil, err
	}
	bundle := Bundle{Hosts: found.Hosts, HealthcheckClient: found.HealthcheckClient}
	if cert, err := parseLeaf(found.APIServerEtcdClient); err == nil && slices.ContainsFunc(ca.trusted, func(c *x509.Certificate) bool { return cert.CheckSignatureFrom(c) == nil }) {
		bundle.APIServerEtcdClient = found.APIServerEtcdClient
	}
	run := &issuing{spec: spec, dir: d, now: s.now(), ca: ca}
	for _, want := range spec.leaves() {
		reason, err := run.restore(want, want.load(bundle))
		if err != nil {
			return nil, nil, err
		}
		if reason != "" {
			missing = append(missing, fmt.Sprintf("%s (%s)", want.certPath(), reason))
		}
	}
	if there, err := d.exists(caKey); err != nil || !there && !spec.External {
		missing = append(missing, caKey)
		return append(changes, run.changes...), missing, err
	}
	return append(changes, run.changes...), missing, nil
}

// restoreCA writes ca.crt if it is missing or behind the hosts. used is the result of inUse.
func (s *Store) restoreCA(d directory, spec Spec, found Found, used []byte) ([]Change, error) {
	before, err := d.read(caCert)
	if errors.Is(err, fs.ErrNotExist) {
		return []Change{{caCert, reasonMissing}}, d.writeFoundCA(found, used)
	}
	if err != nil {
		return nil, err
	}
	if !spec.External {
		if err := d.catchUp(spec, found, used, s.now()); err != nil {
			return nil, err
		}
	}
	if !holds(d.cas(caCert), used) {
		return nil, &Error{fmt.Errorf("the hosts trust a different CA than %s", d.path(caCert)),
			"set pki.dir to another directory to rebuild this cluster's certificates there"}
	}
	if err := d.currentCA(spec, found.installed()); err != nil || bytes.Equal(before, s.Trusted()) {
		return nil, err
	}
	return []Change{{caCert, "behind the hosts"}}, nil
}

func (d directory) writeFoundCA(found Found, used []byte) error {
	if err := d.archiveUnused(found.CA, pemfile.Certificates(used)); err != nil {
		return err
	}
	if err := d.notePartlyTrusted(found); err != nil {
		return err
	}
	return d.write(caCert, used, publicMode)
}

func (d directory) notePartlyTrusted(found Found) error {
	if len(found.PartlyTrusted) == 0 {
		return nil
	}
	return d.write(partlyTrustedCAs, found.PartlyTrusted, publicMode)
}

// archiveUnused remembers the CAs that the hosts trust but do not use, so that a
// directory without them does not count as outdated.
func (d directory) archiveUnused(trusted []byte, used []*x509.Certificate) error {
	all, err := parseCAs(trusted)
	for _, ca := range all {
		if err == nil && !among(used, ca) {
			err = d.write(archiveName(ca), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.Raw}), publicMode)
		}
	}
	return err
}

// restore writes one pair unless there is a current one, and says why not if it cannot.
func (r *issuing) restore(want leaf, pair Pair) (reason string, err error) {
	for _, name := range []string{want.certPath(), want.keyPath()} {
		there, err := r.dir.exists(name)
		if err != nil {
			return "", err
		}
		if !there {
			reason = reasonMissing
		}
	}
	if reason == "" {
		ours, _ := r.dir.read(want.certPath()) // one that cannot be read stays
		isNewer := renews(r.spec, pair.Cert, ours, r.now) || !r.spec.External && r.dir.isReissued(pair.Cert, ours)
		if _, unfit := parseLeaf(pair); unfit == nil && isNewer {
			return "", r.keep(want, pair, "renewed")
		}
		return "", nil
	}
	if len(pair.Cert) == 0 || len(pair.Key) == 0 {
		return reason, nil
	}
	if _, unfit := parseLeaf(pair); unfit == nil {
		return "", r.keep(want, pair, reasonMissing)
	}
	return "the certificate and the key on the host do not match", nil
}

// adopt opens a directory that may have lost its CA and kept some leaves.
func (d directory) adopt(spec Spec) error {
	known := append(rotationFiles(), caCert, caKey, caRecipients, clientsDir, archiveDir)
	for _, want := range spec.leaves() {
		if want.host == "" {
			known = append(known, want.certPath(), want.keyPath(), want.requestPath())
		}
	}
	entries, err := os.ReadDir(d.root)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, e := range entries {
		if !tidy(e) && !slices.Contains(known, strings.TrimSuffix(e.Name(), sealedSuffix)) {
			return &Error{fmt.Errorf("store certificates in %s: it contains %s, which muster did not create", d.root, e.Name()), "set pki.dir to a directory that is used for nothing else"}
		}
	}
	if err := os.MkdirAll(d.root, dirMode); err != nil {
		return err
	}
	return errors.Join(os.Chmod(d.root, dirMode), KeepOutOfGit(d.root))
}
