package adoption

import (
	"cmp"
	"fmt"

	"muster/pki"
	"muster/pki/pemfile"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
)

func algorithmOf(cert []byte) pki.Algorithm { return pki.AlgorithmOf(firstCertificate(cert)) }

// leafAlgorithm is empty for a member without TLS.
func (o *Old) leafAlgorithm() pki.Algorithm {
	return cmp.Or(algorithmOf(o.serverCert), algorithmOf(o.peerCert))
}

// caAlgorithm prefers the CA that has signed the server certificate to the others of the bundle.
func (o *Old) caAlgorithm() pki.Algorithm {
	server := firstCertificate(o.serverCert)
	for _, ca := range pemfile.Certificates(o.CACert) {
		if server != nil && server.CheckSignatureFrom(ca) == nil {
			return pki.AlgorithmOf(ca)
		}
	}
	return algorithmOf(o.CACert)
}

// oldAlgorithms returns those of the first members that have certificates.
func (a examination) oldAlgorithms() (ca, leaf pki.Algorithm) {
	for _, h := range a.oldCluster().withOld() {
		old := a.olds[h.Name]
		ca, leaf = cmp.Or(ca, old.caAlgorithm()), cmp.Or(leaf, old.leafAlgorithm())
	}
	return ca, leaf
}

// keyChanges names the keys of a member whose successors have another algorithm or size.
func (a examination) keyChanges(h *engine.Host, old *Old) (notes []string) {
	spec := desired.Certificates(a.Cluster)
	spec.AdoptedCA, spec.AdoptedLeaf = a.oldAlgorithms()
	ca, leaf := a.PKI.Algorithms(spec, h.Name)
	compare := func(what string, from, to pki.Algorithm) {
		if from != "" && from != to {
			notes = append(notes, fmt.Sprintf("the %s key changes from %s to %s; pki.keyAlgorithm chooses the algorithm", what, from, to))
		}
	}
	if spec.External { // the certificates exist, whatever the inventory says
		leaf = cmp.Or(algorithmOf(a.Desired.Bundle.Hosts[h.Name].Server.Cert), leaf)
	}
	if a.whyNewCA() != "" {
		compare("CA", old.caAlgorithm(), cmp.Or(algorithmOf(a.Desired.Bundle.CA), ca))
	}
	compare("server", algorithmOf(old.serverCert), leaf)
	compare("peer", algorithmOf(old.peerCert), leaf)
	return notes
}
