package adoption

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"errors"
	"slices"
	"strings"

	"muster/pki/pemfile"
	"muster/provision/internal/host/actual"
)

// firstCertificate returns nil if a file has none.
func firstCertificate(text []byte) *x509.Certificate {
	return cmp.Or(pemfile.Certificates(text)...)
}

func joinPEM(files ...[]byte) []byte { return bytes.Join(files, []byte("\n")) }

func poolOf(text []byte) *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(text)
	return pool
}

func verify(ca, chain []byte, name string, usage x509.ExtKeyUsage) error {
	cert := firstCertificate(chain)
	if cert == nil {
		return errors.New("there is no certificate")
	}
	_, err := cert.Verify(x509.VerifyOptions{Roots: poolOf(ca), Intermediates: poolOf(chain), DNSName: name, KeyUsages: []x509.ExtKeyUsage{usage}})
	return err
}

// accepts reports whether a member with a CA and a --client-cert-allowed-hostname accepts a client.
func accepts(ca []byte, names string, client []byte) bool {
	return slices.ContainsFunc(strings.Split(names, ","), func(name string) bool { return verify(ca, client, name, x509.ExtKeyUsageClientAuth) == nil })
}

func sharesCA(a, b []byte) bool {
	x, err := actual.Fingerprints(a)
	if err != nil {
		return false
	}
	y, err := actual.Fingerprints(b)
	return err == nil && slices.ContainsFunc(x, func(sum string) bool { return slices.Contains(y, sum) })
}

// namesIn returns the DNS names and IP addresses of certificates, sorted.
func namesIn(certificates ...[]byte) (names []string) {
	for _, text := range certificates {
		cert := firstCertificate(text)
		if cert == nil {
			continue
		}
		for _, name := range cert.DNSNames {
			names = append(names, strings.ToLower(name))
		}
		for _, ip := range cert.IPAddresses {
			names = append(names, ip.String())
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
