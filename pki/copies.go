package pki

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"muster/pki/pemfile"
)

// copiesDir has a record of each export, at the path of its leaf: clients/app.crt has clients/exported/clients/app/PLACE.crt.
// A record is a line of JSON, the certificate, and the CAs that went with it. It is a file of certificates, so
// that git takes it with them.
const copiesDir = clientsDir + "/exported"

// copyFormat is the form of the records that this version writes and reads.
const copyFormat = 1

// Destination says where a certificate was exported, and how.
type Destination struct {
	// Dir is absolute. It is empty for an archive, and if it is unknown.
	Dir string `json:"dir,omitempty"`
	// Args are those of the muster command that writes Dir.
	Args []string `json:"args,omitempty"`
	// RenewAt is when other files of the export are due, such as rules with the date of another certificate.
	RenewAt time.Time `json:"renewAt,omitzero"`
}

// Copy is a client certificate that has left the directory, and that nothing renews by itself.
type Copy struct {
	// Path is that of its original, relative to the directory.
	Path string
	// Destination has Args only if Dir exists on this machine.
	Destination
	End time.Time
	// Due reports the last third of its lifetime, or that RenewAt has passed.
	Due bool `json:",omitzero"`
	// OldCA reports that another CA signs now, or that the copy lacks a CA of the directory.
	OldCA bool `json:",omitzero"`
	// OpensData reports the key with full access that muster monitoring has written up to release 0.10.0.
	// Such a copy is listed until it has expired or its CA is dropped, and is never due.
	OpensData bool `json:",omitzero"`
	// Trace is the file to delete if nothing uses the copy any more.
	Trace string
}

// copyRecord is a file in copiesDir.
type copyRecord struct {
	Format int       `json:"format"`
	Time   time.Time `json:"time,omitzero"`
	Destination

	of   leaf
	file string
	cert *x509.Certificate
	// cas is empty if they are unknown.
	cas []*x509.Certificate
	// ofCertsExport reports that another command than muster monitoring is known to have written it.
	ofCertsExport bool
	// here reports that cert and cas are from Dir.
	here bool
}

// exportable lists the leaves that an export can have.
func (d directory) exportable() ([]leaf, error) {
	all, err := d.clients()
	return append(all, leaf{path: apiserverEtcdClient}), err
}

// NoteCopy remembers that the files of ExportOf have left the directory. It ignores other files.
func (s *Store) NoteCopy(ctx context.Context, files []File, to Destination) error {
	var ca, cert []byte
	for _, f := range files {
		if f.Name == caCert {
			ca = f.Content
		} else if path.Ext(f.Name) == ".crt" {
			cert = f.Content
		}
	}
	return s.locked(ctx, func(d directory) error {
		leaves, err := d.exportable()
		for _, l := range leaves {
			if original, _ := d.readFile(l.certPath()); len(cert) > 0 && bytes.Equal(original, cert) {
				return s.noteCopy(d, l, slices.Concat(withNewline(cert), ca), to)
			}
		}
		return err
	})
}

func (s *Store) noteCopy(d directory, l leaf, certs []byte, to Destination) error {
	file := recordPath(l, to.Dir)
	// A hook exports every day, and must not change a directory that is in git.
	if old, err := d.readFile(file); err == nil && bytes.HasSuffix(old, certs) && sameDestination(old, to) {
		return nil
	}
	if err := d.writeRecord(file, copyRecord{Time: s.now().UTC(), Destination: to}, certs); err != nil {
		return err
	}
	all, err := s.records(d)
	for _, r := range all {
		if err == nil && r.replacedIn(all) && r.file != "" && !r.isKeyOfPrometheus() {
			err = d.removeFile(r.file)
		}
	}
	return err
}

func sameDestination(record []byte, to Destination) bool {
	old := parseRecord(record)
	return slices.Equal(old.Args, to.Args) && old.RenewAt.Equal(to.RenewAt)
}

func recordPath(l leaf, dir string) string {
	return filepath.Join(copiesDir, l.path, fmt.Sprintf("%.6x.crt", sha256.Sum256([]byte(dir))))
}

func (d directory) writeRecord(file string, r copyRecord, certs []byte) error {
	r.Format = copyFormat
	line, err := json.Marshal(r)
	if err == nil {
		err = d.writeFile(file, slices.Concat(line, []byte("\n"), certs), publicMode)
	}
	if err != nil {
		return fmt.Errorf("remember the export in %s: %w", d.path(file), err)
	}
	return nil
}

// parseRecord takes a file without its first line for an export to an unknown place.
func parseRecord(text []byte) (r copyRecord) {
	line, _, _ := bytes.Cut(text, []byte("\n"))
	if json.Unmarshal(line, &r) != nil || r.Format != copyFormat {
		r = copyRecord{}
	}
	r.ofCertsExport = r.Format != 0 && !r.Time.IsZero() && !slices.Contains(r.Args[:min(len(r.Args), 1)], "monitoring")
	r.cert = pemfile.Leaf(text)
	if certs := pemfile.Certificates(text); len(certs) > 1 {
		r.cas = certs[1:]
	}
	return r
}

func (d directory) recordFiles(l leaf) []string {
	files, _ := fs.Glob(os.DirFS(d.root), path.Join(copiesDir, l.path, "*.crt")) // the name of a client is no pattern
	return files
}

// keepUnrecorded is called before a leaf is replaced. Releases before 0.9.0 wrote no records, but made
// the certificate of a further client only to export it.
func (d directory) keepUnrecorded(l leaf) error {
	old, _ := d.readFile(l.certPath()) // without it there is nothing to remember
	if !strings.HasPrefix(l.path, clientsDir+"/") || pemfile.Leaf(old) == nil || len(d.recordFiles(l)) > 0 {
		return nil
	}
	return d.writeRecord(recordPath(l, ""), copyRecord{}, old)
}

// records returns those of all leaves. A further client without any is its own record.
func (s *Store) records(d directory) (all []copyRecord, _ error) {
	leaves, err := d.exportable()
	if err != nil {
		return nil, err
	}
	for _, l := range leaves {
		files := d.recordFiles(l)
		if len(files) == 0 && l.path != apiserverEtcdClient {
			text, _ := d.readFile(l.certPath()) // Inspect reports a certificate that cannot be read
			all = append(all, copyRecord{of: l, cert: pemfile.Leaf(text)})
		}
		for _, file := range files {
			text, err := d.readFile(file)
			if err != nil {
				return nil, err
			}
			r := parseRecord(text)
			r.of, r.file = l, file
			if !r.isKeyOfPrometheus() { // its directory may have the restricted certificate by now
				s.readDestination(&r)
			}
			all = append(all, r)
		}
	}
	return slices.DeleteFunc(all, func(r copyRecord) bool { return r.cert == nil }), nil
}

// readDestination prefers the exported files to their record, if they are still on this machine.
func (s *Store) readDestination(r *copyRecord) {
	if info, err := os.Stat(r.Dir); err != nil || !info.IsDir() {
		r.Args = nil
		return
	}
	// A file that cannot be read leaves the record.
	cert, _ := os.ReadFile(filepath.Join(r.Dir, filepath.Base(r.of.certPath())))
	ca, _ := os.ReadFile(filepath.Join(r.Dir, caCert))
	if ours, _ := s.Ours(ca); ours && pemfile.Leaf(cert) != nil {
		r.cert, r.cas, r.here = pemfile.Leaf(cert), pemfile.Certificates(ca), true
	}
}

// replacedIn reports a later export for the same client, which has taken the place of one that cannot be looked at.
func (r copyRecord) replacedIn(all []copyRecord) bool {
	return !r.here && slices.ContainsFunc(all, func(later copyRecord) bool {
		return filepath.Base(later.of.path) == filepath.Base(r.of.path) && later.Time.After(r.Time)
	})
}

// Copies returns the exported certificates, and judges them for a time. It takes no lock, and needs no key.
func (s *Store) Copies(now time.Time) (copies []Copy, _ error) {
	d := s.look()
	all, err := s.records(d)
	if err != nil {
		return nil, fmt.Errorf("read the records of exported certificates: %w", err)
	}
	bundle, _ := d.readFile(caCert) // without a CA no copy has an old one
	for _, r := range all {
		if r.isKeyOfPrometheus() { // a later export does not take the key back
			signs := func(ca *x509.Certificate) bool { return r.cert.CheckSignatureFrom(ca) == nil }
			if now.Before(r.cert.NotAfter) && slices.ContainsFunc(pemfile.Certificates(bundle), signs) {
				copies = append(copies, Copy{Path: r.of.certPath(), Destination: r.Destination, End: r.cert.NotAfter, OpensData: true})
			}
		} else if !r.replacedIn(all) {
			original, _ := d.readFile(r.of.certPath())
			c := r.judge(pemfile.Leaf(original), pemfile.Certificates(bundle), now)
			c.Trace = d.path(r.trace(all))
			copies = append(copies, c)
		}
	}
	rules, err := d.rules(now)
	return append(copies, rules...), err
}

// isKeyOfPrometheus leaves out a client of that name that the user has asked certs export for.
func (r copyRecord) isKeyOfPrometheus() bool {
	return r.of.path == filepath.Join(clientsDir, "prometheus") && !r.ofCertsExport
}

// trace is the original for the last copy of a further client, which would otherwise count as an unrecorded one.
func (r copyRecord) trace(all []copyRecord) string {
	hasOthers := slices.ContainsFunc(all, func(other copyRecord) bool { return other.of.path == r.of.path && other.file != r.file })
	if hasOthers || r.of.path == apiserverEtcdClient {
		return r.file
	}
	return r.of.certPath()
}

func (r copyRecord) judge(original *x509.Certificate, cas []*x509.Certificate, now time.Time) Copy {
	c := Copy{Path: r.of.certPath(), Destination: r.Destination, End: r.cert.NotAfter}
	renewable := len(cas) > 0 && c.End.Before(cas[0].NotAfter) // otherwise the CA has to be replaced first
	c.Due = renewable && c.End.Sub(now) < c.End.Sub(r.cert.NotBefore)/3 || !r.RenewAt.IsZero() && now.After(r.RenewAt)
	lacksCA := len(r.cas) > 0 && slices.ContainsFunc(cas, func(ca *x509.Certificate) bool { return !slices.ContainsFunc(r.cas, ca.Equal) })
	c.OldCA = lacksCA || original != nil && !sameIssuer(original, r.cert)
	return c
}

func sameIssuer(a, b *x509.Certificate) bool {
	return bytes.Equal(a.RawIssuer, b.RawIssuer) && bytes.Equal(a.AuthorityKeyId, b.AuthorityKeyId)
}
