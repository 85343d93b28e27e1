package provision

import (
	"context"
	"strings"

	"muster/pki"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/operation/doctor"
	"muster/provision/inventory"
)

// The places where a certificate is found.
const (
	PlaceWorkstation = doctor.PlaceWorkstation
	PlaceHost        = doctor.PlaceHost
	PlaceServed      = doctor.PlaceServed
)

// FoundCertificate is one certificate in one place.
type FoundCertificate = doctor.FoundCertificate

// CertificateCheck is every certificate of a cluster, wherever it is. Its JSON
// form is stable.
type CertificateCheck struct {
	Cluster string    `json:"cluster"`
	Phase   pki.Phase `json:"phase"` // of a replacement of the CA
	// CAKey is "in clear", "encrypted", "missing" or "external".
	CAKey        string             `json:"caKey"`
	Certificates []FoundCertificate `json:"certificates"`
	// Problems are those that belong to no certificate, such as hosts that
	// cannot be reached.
	Problems []string `json:"problems,omitempty"`
	// Findings are the same problems, with their codes.
	Findings []Finding `json:"findings,omitempty"`
	// OK says that nothing needs a person.
	OK bool `json:"ok"`
}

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
	found, err := doctor.CheckCertificates(ctx, r, in, reach(ctx, r.Run))
	if err != nil {
		return nil, err
	}
	c := &CertificateCheck{Cluster: cluster.Name, Phase: in.Phase, CAKey: found.CAKey, Findings: findingsOf(found.Findings), OK: found.OK}
	for _, f := range found.Findings {
		text := strings.TrimSuffix(f.What+"; "+f.Remedy, "; ")
		if f.Where != diagnosis.Cluster {
			text = f.Where + ": " + text
		}
		c.Problems = append(c.Problems, text)
	}
	c.Certificates = found.Certificates
	return c, nil
}
