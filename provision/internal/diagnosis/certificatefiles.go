package diagnosis

import (
	"fmt"

	"muster/pki"
)

// OfCertificateDirectory returns the findings of certs check that concern no single certificate.
func OfCertificateDirectory(e Evidence) (found Findings) {
	dir, ok := e.Certificates.Get()
	rotate := Command{Verb: RotateCA}
	if ok && !dir.CanSign && !e.Setup.KeyElsewhere {
		found = append(found, Finding{
			Where: Cluster, Code: CAKeyMissing, What: "the CA key is not on this workstation",
			Remedy: "put it back before you create certificates, or, if it is lost, " + rotate.run() + " to create a new CA without downtime",
		})
	}
	if phase := e.Setup.Exposure.Phase; phase != pki.Settled {
		found = append(found, Finding{
			Where: Cluster, Code: RotationUnfinished, Next: rotate, What: fmt.Sprintf("a CA rotation is in progress (%s)", phase), Remedy: rotate.run() + " to resume it",
		})
	}
	if ok && dir.isOutdated() {
		found = append(found, Finding{Where: Cluster, Code: PKIOutdated, Needs: PKI, What: dir.Outdated, Remedy: dir.OutdatedHint})
	}
	return found
}

// InstalledPair compares a valid certificate of a host, and its key, with those of the workstation.
type InstalledPair struct {
	Differs, KeyMissing, KeyDiffers bool
	// KeyAccess and WantedKeyAccess are the mode and the owner of the key.
	KeyAccess, WantedKeyAccess [2]string
}

// Problem returns the cause and the fix; empty if the host has the pair of the workstation.
func (p InstalledPair) Problem(dir CertificateDir) string {
	fix := apply.run() + " to install that one"
	if dir.isOutdated() {
		fix = "the directory on the workstation is outdated"
	}
	switch have, want := p.KeyAccess, p.WantedKeyAccess; {
	case p.Differs:
		return "it differs from the certificate on the workstation; " + fix
	case p.KeyMissing:
		return "its key is missing; run muster apply to install it"
	case p.KeyDiffers:
		return "its key differs from the key on the workstation; " + fix
	case have != want:
		return fmt.Sprintf("its key has mode %s and owner %s instead of %s and %s; run muster apply to correct it", have[0], have[1], want[0], want[1])
	}
	return ""
}
