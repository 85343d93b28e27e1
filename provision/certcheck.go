package provision

import (
	"context"

	"muster/provision/desired"
	"muster/provision/internal/certcheck"
	"muster/provision/inventory"
)

// The places where a certificate is found.
const (
	PlaceWorkstation = certcheck.PlaceWorkstation
	PlaceHost        = certcheck.PlaceHost
	PlaceServed      = certcheck.PlaceServed
)

type (
	// FoundCertificate is one certificate in one place.
	FoundCertificate = certcheck.FoundCertificate
	// CertificateCheck is every certificate of a cluster, wherever it is. Its JSON form is stable.
	CertificateCheck = certcheck.CertificateCheck
)

// CheckCertificates judges every certificate on the workstation, on the hosts
// and in the handshakes of the members. It changes nothing and takes no lock.
// An error means that nothing could be judged.
func CheckCertificates(ctx context.Context, cluster *inventory.Cluster, o Options) (*CertificateCheck, error) {
	o = o.withDefaults()
	r, err := begin("certs check", cluster, o)
	if err != nil {
		return nil, err
	}
	defer finish(r, o)
	in, err := r.PKI.Inspect(desired.Certificates(cluster))
	if err != nil {
		return nil, err
	}
	return certcheck.Run(ctx, r, in, reach(ctx, r.Run))
}
