package converge

import (
	"context"
	"crypto/x509"
	"path"
	"slices"
	"time"

	"github.com/cloudflare/cfssl/helpers"

	"muster/pki"
	"muster/pki/pemfile"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/step/preflight"
)

// InstalledCAs returns the CAs that some host trusts, in PEM.
func (s *Certificates) InstalledCAs() (bundle []byte) {
	file := path.Join(desired.PKIDir(s.Cluster), "ca.crt")
	for _, h := range s.Hosts {
		if text := h.Facts.Files[file].Text; text != "" {
			bundle = append(bundle, text+"\n"...)
		}
	}
	return bundle
}

// WarnOfTrust names the CAs that an operation without a plan adds to those of the hosts, or removes.
// The expected ones, in PEM, are left out.
func (s *Certificates) WarnOfTrust(expected ...[]byte) {
	installed, wanted := s.InstalledCAs(), s.pki.Trusted()
	if installed == nil || wanted == nil {
		return
	}
	for _, ca := range pki.NameCAs(wanted, append(expected, installed)...) {
		s.Report(engine.Warning, "certificates", "", "ca.crt has the CA "+ca+", whose certificates gain access")
	}
	for _, ca := range pki.NameCAs(installed, append(expected, wanted)...) {
		s.Report(engine.Warning, "certificates", "", "ca.crt no longer has the CA "+ca+", whose certificates lose access")
	}
}

// PermitTrust is for an operation on certificates, which shows no plan. It leaves the expected CAs out.
func (s *Certificates) PermitTrust(ctx context.Context, expected ...[]byte) error {
	return s.risks.Permit(ctx, s.judgeTrust(expected...)...)
}

// judgeTrust returns a risk for each CA that the members would stop trusting. It leaves out those that a rotation has dropped or
// never used, and those that have expired.
func (s *Certificates) judgeTrust(expected ...[]byte) (risks []error) {
	wanted := s.pki.Trusted()
	if wanted == nil {
		return nil
	}
	var installed []byte
	for _, h := range s.Only(func(h *engine.Host) bool { return hasBegun(h) && h.Facts.Record.Cluster == s.Cluster.Name }) {
		for _, ca := range pemfile.Certificates([]byte(h.Facts.Files[path.Join(desired.PKIDir(s.Cluster), "ca.crt")].Text)) {
			if time.Now().Before(ca.NotAfter) {
				installed = append(installed, helpers.EncodeCertificatePEM(ca)...)
			}
		}
	}
	expected = append(expected, wanted, pki.FormerCAs(s.Cluster.PKI.Dir), preflight.AbandonedCAs(s.Run, s.pki))
	for _, ca := range pki.NameCAs(installed, expected...) {
		risks = append(risks, Risk(diagnosis.CARemoved, "ca.crt no longer has the CA "+ca+", whose certificates lose access"))
	}
	return risks
}

// acceptsNewPeers reports whether a member with its installed files and the new members trust each other. They do
// in every phase of a replacement of the CA.
func (s *Roller) acceptsNewPeers(h *engine.Host) bool {
	installed := func(name string) []byte {
		return []byte(h.Facts.Files[path.Join(desired.PKIDir(s.Cluster), name)].Text)
	}
	isRefused := func(peer *engine.Host) bool {
		return peer.Role.New() && !isSignedBy(s.desired.Bundle.Hosts[peer.Name].Peer.Cert, installed("ca.crt"))
	}
	return isSignedBy(installed("peer.crt"), s.desired.Bundle.CA) && !slices.ContainsFunc(s.Hosts, isRefused)
}

func isSignedBy(chain, cas []byte) bool {
	certs, err := helpers.ParseCertificatesPEM(chain)
	if err != nil || len(certs) == 0 {
		return false
	}
	options := x509.VerifyOptions{Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool()}
	options.Roots.AppendCertsFromPEM(cas)
	options.Intermediates.AppendCertsFromPEM(chain)
	_, err = certs[0].Verify(options)
	return err == nil
}
