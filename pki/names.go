package pki

import (
	"bytes"
	"crypto/x509"
	"net"
	"slices"
	"time"

	"muster/pki/pemfile"
)

const loopbackIP = "127.0.0.1"

// sans returns every name of the host.
func (h Host) sans() []string {
	return canonical(append([]string{h.Name, "localhost", loopbackIP, "::1"}, h.SANs...))
}

// needed returns the names that clients and peers use.
func (h Host) needed() []string { return missingFrom(canonical(h.Optional), canonical(h.SANs)) }

// canonical returns names in canonical spelling, sorted.
func canonical(names []string) []string {
	names = slices.Clone(names)
	for i, n := range names {
		if ip := net.ParseIP(n); ip != nil {
			names[i] = ip.String()
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// chain returns the CA that signs and those above it, as far as the bundle has them.
func (ca authority) chain() (chain []*x509.Certificate) {
	for cert := ca.cert; cert != nil && !slices.Contains(chain, cert); {
		chain = append(chain, cert)
		if at := slices.IndexFunc(ca.trusted, func(c *x509.Certificate) bool { return bytes.Equal(c.RawSubject, cert.RawIssuer) }); at >= 0 {
			cert = ca.trusted[at]
		}
	}
	return chain
}

// namesUnder returns the names of a leaf without the optional ones that one of the CAs may not sign.
func (l leaf) namesUnder(cas ...*x509.Certificate) []string {
	return slices.DeleteFunc(slices.Clone(l.sans), func(name string) bool {
		return !slices.Contains(l.needed, name) && slices.ContainsFunc(cas, func(ca *x509.Certificate) bool { return forbids(ca, name) })
	})
}

// forbids lets crypto/x509 apply the name constraints of a CA.
func forbids(cert *x509.Certificate, name string) bool {
	if len(cert.PermittedDNSDomains)+len(cert.ExcludedDNSDomains)+len(cert.PermittedIPRanges)+len(cert.ExcludedIPRanges) == 0 {
		return false
	}
	ca, err := standIn(cert)
	if err != nil {
		return false // the trial of the real certificate decides
	}
	sample := leaf{commonName: "sample", sans: []string{name}, needed: []string{name}}
	pair, err := ca.issue(sample, ECDSAP256, middle(cert), time.Hour)
	if err != nil {
		return false
	}
	_, err = pemfile.Leaf(pair.Cert).Verify(x509.VerifyOptions{
		Roots: ca.roots(), CurrentTime: middle(cert), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
	})
	return err != nil
}

// certificate returns nil for a leaf that cannot be read.
func (d directory) certificate(l leaf) *x509.Certificate {
	text, _ := d.read(l.certPath())
	return pemfile.Leaf(text)
}

// loopbackIn counts the server certificates with and without the loopback address.
func (d directory) loopbackIn(spec Spec) (with, without int) {
	for _, l := range spec.leaves() {
		if l.role != Server {
			continue
		}
		switch cert := d.certificate(l); {
		case cert == nil:
		case cert.VerifyHostname(loopbackIP) == nil:
			with++
		default:
			without++
		}
	}
	return with, without
}

// requestedNames returns the names to ask another CA for. Many refuse a whole request that has a loopback name, so
// optional names are asked for only if that CA has signed them before.
func (r *issuing) requestedNames(want leaf) []string {
	names, usual := want.namesUnder(r.ca.chain()...), []string{want.commonName}
	if cert := r.dir.certificate(want); cert != nil {
		usual = sansOf(cert)
	} else if with, _ := r.dir.loopbackIn(r.spec); with > 0 {
		usual = names
	}
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !slices.Contains(slices.Concat(want.needed, usual), name) })
}

// ServesLoopback reports whether clients can reach all members at 127.0.0.1, by the certificates that the directory has or will get.
func ServesLoopback(dir string, spec Spec) bool {
	d := directory{root: dir, lookOnly: true}
	if !slices.ContainsFunc(spec.Hosts, func(h Host) bool { return !slices.Contains(h.needed(), loopbackIP) }) {
		return true
	}
	with, without := d.loopbackIn(spec)
	if spec.External {
		return with > 0 && without == 0
	}
	bundle, _ := d.read(caCert)
	ca, _ := parseAuthority(bundle, nil) // a CA that is yet to be created has no constraints
	return without == 0 && len(leaf{sans: []string{loopbackIP}}.namesUnder(ca.chain()...)) > 0
}
