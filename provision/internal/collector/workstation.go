package collector

import (
	"crypto/tls"
	"path"
	"slices"
	"time"

	"muster/pki/pemfile"
	"muster/provision/base/reading"
	"muster/provision/etcdclient"
	"muster/provision/hint"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/workstation"
	"muster/provision/inventory"
	"muster/provision/inventory/calendar"
)

// ReadLedger reads what the workstation remembers of a cluster.
func ReadLedger(cluster *inventory.Cluster) Reading[workstation.Ledger] {
	ledger, err := workstation.ReadLedger(cluster)
	if err != nil && hint.Of(err) == "" {
		err = hint.Add(err, "without it muster cannot tell whether the members were rolled back: put back a readable copy, "+
			"or check the data and delete "+workstation.LedgerPath(cluster))
	}
	return readingOf(ledger, err)
}

// SparedPlace returns the backup place that the ledger of a copy reserves for its original. If that ledger
// cannot be read, the place in the inventory may be the one.
func SparedPlace(cluster *inventory.Cluster) string {
	known := ReadLedger(cluster)
	if known.Failed() && cluster.Backup != nil && workstation.IsSeparate(cluster) {
		return cluster.Backup.To
	}
	return known.OrZero().Spares
}

func (c *reader) readWorkstation(s Target) {
	c.Setup = diagnosis.Setup{
		PKIDir: c.cluster.PKI.Dir, ExternalCA: c.cluster.PKI.External, Undecided: c.o.Tools == nil,
		Inspects:         c.o.Inspects,
		Stacked:          c.cluster.Topology == inventory.Stacked,
		Partial:          c.o.IsCopy || len(c.cluster.Resources()) > 0,
		Exposure:         c.o.PKI.Exposure(desired.Certificates(c.cluster)),
		KeyElsewhere:     c.cluster.Ignores(string(diagnosis.CAKeyMissing)),
		RenewedElsewhere: c.cluster.Ignores(string(diagnosis.NoRenewal)),
		RenewalAdvice:    workstation.RenewalAdvice(c.cluster),
		DeliversTo:       deliversTo(c.cluster),
		ReadOnlyLocation: c.o.Spared, ForeignLedger: c.o.IsCopy && !workstation.IsSeparate(c.cluster),
	}
	c.Setup.ExposedKeys = ExposedKeys(c.o.PKI, c.cluster, c.Setup.Exposure)
	if b := c.cluster.Backup; b != nil {
		c.Setup.BackupTo, c.Setup.BackupEvery, c.Setup.Encrypted = b.To, b.Every.Duration(), b.Recipient != ""
	}
	if c.cluster.SendsSnapshots() {
		c.Setup.SnapshotOnly, c.Setup.BackupEvery = true, calendar.MaxGap(c.cluster.Backup.Schedule)
	}
	c.Ledger, c.Certificates = ReadLedger(c.cluster), readingOf(c.readCertificates())
	c.Snapshots = readingOf(workstation.Snapshots(c.cluster, workstation.Dir(c.cluster)))
	c.Exports = readingOf(c.o.PKI.Copies(c.Now))
	if ledger, ok := c.Ledger.Get(); ok {
		ledger.UseHosts(s.Records())
		c.Ledger = reading.Value(ledger)
	}
}

// deliversTo returns the names and addresses of the machines that get the certificate of the kube-apiserver.
func deliversTo(cluster *inventory.Cluster) (all []string) {
	for _, a := range cluster.Callers() {
		all = append(all, a.Name, a.Address)
	}
	for _, c := range append([]*inventory.Cluster{cluster}, cluster.Siblings()...) {
		for _, h := range c.Hosts {
			isListed := slices.ContainsFunc(cluster.Callers(), func(a inventory.APIServer) bool { return a.Address == h.Address })
			if isListed || c.Topology == inventory.Stacked {
				all = append(all, h.Name, h.Address, h.InternalAddress, h.ClientHost())
			}
		}
	}
	return all
}

// Records returns the hosts as the ledger takes them.
func (s Target) Records() (hosts []workstation.Host) {
	for _, h := range s.Hosts {
		hosts = append(hosts, workstation.Host{Name: h.Name, ClientURL: h.Want.Member.ClientURL, Record: h.Facts.Record,
			LastSeen: h.Facts.LastSeen})
	}
	return hosts
}

// readCertificates also sets the client, if its certificate is valid.
func (c *reader) readCertificates() (w diagnosis.CertificateDir, err error) {
	ca, pair, err := c.o.PKI.OpenClient()
	if err != nil {
		return w, err
	}
	if w.CAs, err = actual.Fingerprints(ca); err != nil {
		return w, err
	}
	client, err := etcdclient.TLS(ca, pair)
	if err != nil {
		return w, err
	}
	if w.CAExpires, w.ClientExpires = lastEnd(ca), Expiry(pair.Cert); c.Now.Before(w.ClientExpires) && c.Now.Before(w.CAExpires) {
		c.client = client
	}
	w.Signer = certificateIn("ca.crt", ca)
	if c.o.Outdated != nil {
		w.Outdated, w.OutdatedHint = c.o.Outdated.Error(), hint.Of(c.o.Outdated)
	}
	if w.CanSign, err = c.o.PKI.HasKey(); err != nil || w.CanSign || c.Setup.ExternalCA {
		return w, err
	}
	spec := desired.Certificates(c.cluster)
	spec.PostponeRenewal = true
	_, due, unfit := c.o.PKI.Examine(spec)
	w.NeedsKey = unfit == nil && len(due) > 0 // an operation refuses an unfit directory with its own reason
	return w, nil
}

func endpoints(members []workstation.Member) (urls []string) {
	for _, m := range members {
		urls = append(urls, m.ClientURL)
	}
	return urls
}

// Expiry returns the end of the first certificate in a PEM text; zero if it cannot be read.
func Expiry(text []byte) time.Time { return certificateIn("", text).End }

func certificateIn(file string, text []byte) diagnosis.Certificate {
	if cert := pemfile.Leaf(text); cert != nil {
		return diagnosis.Certificate{File: file, Begin: cert.NotBefore, End: cert.NotAfter}
	}
	return diagnosis.Certificate{}
}

// lastEnd returns when the last certificate of a bundle expires.
func lastEnd(bundle []byte) (last time.Time) {
	for _, cert := range pemfile.Certificates(bundle) {
		if cert.NotAfter.After(last) {
			last = cert.NotAfter
		}
	}
	return last
}

// distrusts reports whether a host lacks the CA of muster's client certificate, as after it was set
// back to before a replacement of the CA.
func (c *reader) distrusts(h *Host) bool {
	trusted := h.Facts.Files[path.Join(desired.PKIDir(c.cluster), "ca.crt")].Text
	if c.client == nil || trusted == "" {
		return false
	}
	return signs(c.o.PKI.Trusted(), c.client) && !signs([]byte(trusted), c.client)
}

func signs(bundle []byte, client *tls.Config) bool {
	for _, ca := range pemfile.Certificates(bundle) {
		if client.Certificates[0].Leaf.CheckSignatureFrom(ca) == nil {
			return true
		}
	}
	return false
}

// FirstToExpire returns the certificate of the member of a host that expires first; zero if it has none.
func FirstToExpire(f actual.Facts) (first diagnosis.Certificate) {
	for name, file := range f.Files {
		if !slices.Contains([]string{"server.crt", "peer.crt", "healthcheck-client.crt"}, path.Base(name)) {
			continue
		}
		if cert := certificateIn(name, []byte(file.Text)); !cert.End.IsZero() && (first.End.IsZero() || cert.End.Before(first.End)) {
			first = cert
		}
	}
	return first
}
