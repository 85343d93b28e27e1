package rotation

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"muster/pki"
	"muster/pki/pemfile"
	"muster/provision/hint"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/step/apiserver"
	"muster/provision/internal/step/preflight"
	"muster/provision/internal/workstation"
	"muster/provision/inventory"
)

// RecoverDirectory rebuilds the certificate directory from the hosts. unreachable says, in their order, which cannot be read.
// missing is what no host has, by path.
func RecoverDirectory(ctx context.Context, r *converge.State, unreachable []error) (changes []pki.Change, missing []string, err error) {
	files := make([]map[string][]byte, len(r.Hosts))
	failed := make([]error, len(r.Hosts))
	var wg sync.WaitGroup
	for i, h := range r.Hosts {
		if unreachable[i] == nil {
			wg.Go(func() { files[i], failed[i] = ReadCertificates(ctx, h) })
		}
	}
	wg.Wait()
	if err := errors.Join(failed...); err != nil {
		return nil, nil, err
	}
	found := pki.Found{Hosts: map[string]pki.HostPairs{}}
	if found.CA, found.PartlyTrusted, err = trustedCAs(r.Hosts, files); err != nil {
		return nil, nil, err
	}
	for i, h := range r.Hosts {
		if len(files[i]["ca.crt"]) == 0 {
			continue
		}
		pair := func(name string) pki.Pair { return pki.Pair{Cert: files[i][name+".crt"], Key: files[i][name+".key"]} }
		found.Hosts[h.Name] = pki.HostPairs{Server: pair("server"), Peer: pair("peer")}
		if c := pair("healthcheck-client"); len(c.Cert) > 0 && len(c.Key) > 0 {
			found.HealthcheckClient = c
		}
	}
	found.APIServerEtcdClient = deliveredClient(ctx, r.Run, files)
	if len(found.CA) == 0 {
		return nil, nil, hint.Add(errors.New("no host has a certificate of this cluster"), "check that this is the right inventory")
	}
	wasShared, trusted := r.PKI.Shared(), r.PKI.Trusted()
	if len(pki.NameCAs(slices.Concat(found.CA, found.PartlyTrusted), trusted)) > 0 && trusted != nil {
		found.SameCluster, found.Abandoned = identify(ctx, r)
	}
	changes, missing, err = r.PKI.Restore(ctx, desired.Certificates(r.Cluster), found)
	if err != nil {
		return nil, nil, err
	}
	if trusted != nil {
		warnOfKeylessCAs(r, trusted)
	}
	if !wasShared && r.PKI.Shared() { // no plan has named these recipients, and none will
		for _, line := range r.Cluster.PKI.Recipients {
			recipient, _ := pki.ParseRecipient(line) // the inventory has checked it
			r.Report(engine.Warning, "certificates", "", fmt.Sprintf("%s is in pki.recipients, and can decrypt the recovered keys", recipient))
		}
	}
	return changes, missing, nil
}

// identify reads what decides how a directory takes up a CA that it lacks. A host that cannot be read proves nothing.
func identify(ctx context.Context, s *converge.State) (sameCluster bool, abandoned []byte) {
	reached := s.Only(func(h *engine.Host) bool { return h.Remote != nil })
	if err := s.On(reached, func(h *engine.Host) error { return converge.ReadFactsWithoutBinaries(ctx, h) }); err != nil {
		s.Report(engine.Warning, "facts", "", err.Error())
	}
	sameCluster = slices.ContainsFunc(reached, func(h *engine.Host) bool { return isKnownToCheckout(s.Cluster, h) })
	return sameCluster, preflight.AbandonedCAs(s.Run, s.PKI)
}

// isKnownToCheckout reports whether a host is in the cluster of the member list, or in one that a restore has made of it.
// A directory from before the member lists has only its certificates to go by.
func isKnownToCheckout(cluster *inventory.Cluster, h *engine.Host) bool {
	record := h.Facts.Record
	if known, _ := workstation.ReadLedger(cluster); known.ClusterID != "" { // what cannot be read proves nothing
		return record.ClusterID == known.ClusterID || slices.Contains(strings.Split(record.Replaces, ","), known.ClusterID)
	}
	isUnlisted := slices.Contains(workstation.UnlistedCertificates(cluster), h.Name)
	return isUnlisted && record.Cluster == cluster.Name && workstation.HasCertificate(cluster, h.Name, h.InternalAddress)
}

// warnOfKeylessCAs names the CAs that ca.crt has gained from the hosts.
func warnOfKeylessCAs(s *converge.State, before []byte) {
	for _, ca := range pki.NameCAs(s.PKI.Trusted(), before) {
		s.Report(engine.Warning, "certificates", "", "ca.crt now contains the CA "+ca+
			", whose key is in the checkout that created it; if that checkout is lost, run muster certs rotate-ca")
	}
}

// trustedCAs returns the CAs that all hosts trust, and those that only some do, as after an
// interrupted rotation. Even then every host trusts each CA that is in use.
func trustedCAs(hosts []*engine.Host, files []map[string][]byte) (byAll, bySome []byte, err error) {
	const leaveOut = "run only this command with a copy of the inventory that lacks that host, then delete the copy"
	var all []*x509.Certificate
	for i, h := range hosts {
		bundle := pemfile.Certificates(files[i]["ca.crt"])
		if len(bundle) == 0 && len(files[i]["ca.crt"]) > 0 {
			return nil, nil, hint.Add(fmt.Errorf("the ca.crt of %s is damaged", h.Name), "replace it with the ca.crt of another host or of a client, or "+leaveOut)
		}
		for _, ca := range bundle {
			if !slices.ContainsFunc(all, ca.Equal) {
				all = append(all, ca)
			}
		}
	}
	for _, ca := range all {
		text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.Raw})
		user := slices.IndexFunc(files, func(on map[string][]byte) bool { return hasLeafOf(on, ca) })
		lacking := slices.IndexFunc(files, func(on map[string][]byte) bool {
			return len(on["ca.crt"]) > 0 && !slices.ContainsFunc(pemfile.Certificates(on["ca.crt"]), ca.Equal)
		})
		switch {
		case lacking < 0:
			byAll = append(byAll, text...)
		case user < 0:
			bySome = append(bySome, text...)
		default:
			return nil, nil, hint.Add(fmt.Errorf("%s does not trust the CA that has signed a certificate of %s", hosts[lacking].Name, hosts[user].Name),
				"one of them has outdated files, or belongs to another cluster; "+leaveOut)
		}
	}
	return byAll, bySome, nil
}

func hasLeafOf(files map[string][]byte, ca *x509.Certificate) bool {
	return slices.ContainsFunc([]string{"server.crt", "peer.crt", "healthcheck-client.crt"}, func(name string) bool {
		chain := pemfile.Certificates(files[name])
		return len(chain) > 0 && chain[0].CheckSignatureFrom(ca) == nil
	})
}

// deliveredClient is the pair of a kube-apiserver's client that a host has, or a
// machine with a kube-apiserver; those that cannot be reached are warned about.
func deliveredClient(ctx context.Context, r *engine.Run, files []map[string][]byte) (pair pki.Pair) {
	for _, a := range r.APIServers {
		if a.CertificatesManagedElsewhere {
			continue
		}
		err := apiserver.Look(ctx, a)
		if err == nil {
			var have map[string][]byte
			have, err = ReadCertificates(ctx, a)
			files = append(files, have)
		}
		if err != nil {
			r.Report(engine.Warning, "connect", a.Name, err.Error())
		}
	}
	for _, have := range files {
		if cert, key := have[pki.APIServerName+".crt"], have[pki.APIServerName+".key"]; len(cert) > 0 && len(key) > 0 {
			return pki.Pair{Cert: cert, Key: key}
		}
	}
	return pair
}
