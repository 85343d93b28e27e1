package adoption

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"

	"muster/pki"
	"muster/pki/pemfile"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/preflight"
)

// whyNewCA says why the clients cannot keep their settings; empty if they can.
func (a examination) whyNewCA() string {
	for _, h := range a.oldCluster().withOld() {
		switch old := a.olds[h.Name]; {
		case !strings.HasPrefix(old.ClientURL(), "https:"):
			return "etcd serves its clients without TLS, and muster installs only TLS"
		case len(old.CACert) == 0:
			return "etcd asks for no client certificates, and muster's members require them"
		case errors.As(verify(old.CACert, old.serverCert, "", x509.ExtKeyUsageAny), new(x509.UnknownAuthorityError)):
			return "etcd and its clients have different CAs, and muster uses one"
		}
	}
	if a.NewCA {
		return "the cluster gets a new CA"
	}
	return ""
}

// clientsChange is the consequence of whyNewCA.
func (a examination) clientsChange() string {
	return fmt.Sprintf("%s: each client stops working until it has the URL %s and new certificates", a.whyNewCA(), a.Hosts[0].ClientURL())
}

// CheckConsent refuses to lock the clients out unless the operator has allowed it.
func (a *Adoption) CheckConsent(context.Context) error {
	problems := &preflight.Error{}
	if a.examination().whyNewCA() != "" && !a.NewCA && !a.oldCluster().begun() {
		problems.Add(a.Cluster.Name, a.examination().clientsChange(), "pass --new-ca to accept that")
	}
	return problems.OrNil()
}

// checkCA makes sure that the hosts, and the workstation if it has a CA, trust the same CA:
// with two of them there are two clusters.
func (a examination) checkCA(own []byte) error {
	if a.whyNewCA() != "" {
		return nil
	}
	first, whose := own, a.Cluster.PKI.Dir
	problems := &preflight.Error{}
	for _, h := range a.oldCluster().withOld() {
		ca := a.olds[h.Name].CACert
		if len(first) == 0 {
			first, whose = ca, h.Name
		}
		if !sharesCA(first, ca) && !a.oldCluster().begun() && !a.Undoes {
			problems.Add(h.Name, fmt.Sprintf("etcd on this host trusts a different CA than %s, so they belong to different clusters", whose), "adopt each cluster with its own inventory and pki.dir")
		}
	}
	return problems.OrNil()
}

// findKey looks on the hosts for the key that belongs to the CA.
func (a examination) findKey(ctx context.Context) error {
	if a.whyNewCA() != "" || a.IsOver() {
		return nil
	}
	for _, h := range a.oldCluster().withOld() {
		old := a.olds[h.Name]
		files, err := h.ReadSecret(ctx, "look for the CA key", old.keyFiles)
		if err != nil {
			return engine.OnHost(h.Name, err)
		}
		for _, name := range old.keyFiles {
			if _, err := pki.TemporaryClient(old.CACert, files[name]); err == nil {
				old.CAKey = name
				break
			}
			if fault := pemfile.KeyFault(files[name]); old.keyFault == "" && len(files[name]) > 0 && fault != "" {
				old.keyFault = name + " " + fault
			}
		}
		if len(a.CAKey) == 0 {
			a.CAKey = files[old.CAKey]
		}
	}
	return nil
}

// checkKey examines whether muster can create the certificates.
func (a examination) checkKey(problems *preflight.Error) {
	const fix = "pass the key with --ca-key; if it is lost, pass --new-ca, with which each client needs new certificates"
	switch key, err := a.PKI.HasKey(); {
	case err != nil:
		problems.Add(a.Cluster.Name, err.Error(), "")
	case key || a.Cluster.PKI.External || a.whyNewCA() != "":
	case len(a.CAKey) == 0:
		a.reportMissingKey(problems, fix)
	case pemfile.KeyFault(a.CAKey) != "":
		problems.Add(a.Cluster.Name, "the file in --ca-key "+pemfile.KeyFault(a.CAKey), convertKey)
	default:
		if _, err := pki.TemporaryClient(a.oldCA(), a.CAKey); err != nil {
			problems.Add(a.Cluster.Name, "the CA of etcd cannot sign with this key: "+err.Error(), fix)
		}
	}
}

const convertKey = "convert a copy of the key to unencrypted PKCS#8 in PEM with openssl pkey, and pass that copy with --ca-key"

// reportMissingKey names a file that may be the CA key, so that nobody gives up a CA whose key only needs a conversion.
func (a examination) reportMissingKey(problems *preflight.Error, fix string) {
	for _, h := range a.oldCluster().withOld() {
		if fault := a.olds[h.Name].keyFault; fault != "" {
			problems.Add(h.Name, "muster cannot use the CA key: "+fault, convertKey)
			return
		}
	}
	problems.Add(a.Cluster.Name,
		"the CA key is on no host, and muster needs it to create certificates that the other members and the clients trust", fix)
}

func (a examination) oldCA() []byte {
	if hosts := a.oldCluster().withOld(); len(hosts) > 0 {
		return a.olds[hosts[0].Name].CACert
	}
	return nil
}

// ImportCA brings the CA and its key to the workstation, from where all
// certificates come from then on.
func (a *Adoption) ImportCA(ctx context.Context) error {
	there, err := a.PKI.HasKey()
	if err != nil {
		return engine.Local(err)
	}
	if there || a.Cluster.PKI.External {
		return nil
	}
	if err := a.Certificates.Share(ctx); err != nil || a.examination().whyNewCA() != "" {
		return err
	}
	made, err := a.PKI.Import(ctx, a.examination().oldCA(), a.CAKey)
	if err != nil {
		return engine.Local(err)
	}
	for _, m := range made {
		a.Changed("certificates", "imported "+m.Path)
	}
	return nil
}

// ReportKeys names the copies of the CA key that the old installer has left on hosts: a user who reads
// one can create certificates that the cluster trusts.
func (a *Adoption) ReportKeys(context.Context) error {
	for _, h := range a.Hosts {
		if old := a.olds[h.Name]; old != nil && old.CAKey != "" && !old.sharedCA {
			h.Warn(fmt.Sprintf("%s is the private key of the CA that the cluster trusts; muster uses the copy in %s, so remove this one unless the old installer still needs it", old.CAKey, a.Cluster.PKI.Dir))
		}
	}
	return nil
}
