package converge

import (
	"path"

	"muster/pki"
	"muster/provision/desired"
	"muster/provision/engine"
)

// InstalledCAs returns the CAs that some host trusts, in PEM.
func (s *State) InstalledCAs() (bundle []byte) {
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
func (s *State) WarnOfTrust(expected ...[]byte) {
	installed, wanted := s.InstalledCAs(), s.PKI.Trusted()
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
