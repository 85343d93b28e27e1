package checkup

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"muster/kvserver/report"
	"muster/provision/desired"
	"muster/provision/engine"
	"muster/provision/internal/backupdir"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/ledger"
	"muster/provision/member"
	"muster/provision/observed"
	"muster/provision/snapshot"
)

// workstation reads the ledger and the certificates.
func (c *checkup) workstation() {
	c.Ledger, c.LedgerError = ledger.Read(c.Cluster)
	w, dir := &c.Workstation, c.Cluster.PKI.Dir
	w.PKIDir, w.ExternalCA = dir, c.Cluster.PKI.External
	w.Snapshots = c.snapshots()
	ca, pair, err := c.PKI.OpenClient()
	if err == nil {
		w.CAs, err = observed.Fingerprints(ca)
	}
	if err == nil {
		c.client, err = member.TLS(ca, pair)
	}
	if err != nil {
		w.PKIError = err.Error()
		return
	}
	if w.CanSign, _ = c.PKI.HasKey(); !w.CanSign && !w.ExternalCA {
		spec := desired.Certificates(c.Cluster)
		spec.PostponeRenewal = true
		_, due, _ := c.PKI.Examine(spec) // the operation reports an error
		w.NeedsKey = len(due) > 0
	}
	w.CAExpires, w.ClientExpires = lastEnd(ca), Expiry(pair.Cert)
	if c.Now.After(w.ClientExpires) || c.Now.After(w.CAExpires) {
		c.client = nil
	}
}

// snapshots leaves out before-restore, whose states the operator has given up. A directory that
// cannot be read has none.
func (c *checkup) snapshots() []snapshot.Manifest {
	all, _ := snapshot.List(ledger.Dir(c.Cluster), c.Cluster.Name)
	root := backupdir.BesidePKI(c.Cluster)
	entries, _ := os.ReadDir(root)
	for _, e := range entries {
		name := strings.TrimSuffix(e.Name(), "-of-copy")
		ours := c.Members.BackupDir(name) == filepath.Join(root, e.Name())
		if !ours || name == "before-restore" || name != "recover" && !strings.HasPrefix(name, "before-") {
			continue
		}
		automatic, _ := backupdir.Snapshots(c.Members.BackupDir(name), c.Cluster.Name)
		all = append(all, automatic...)
	}
	slices.SortStableFunc(all, func(a, b snapshot.Manifest) int {
		return cmp.Or(b.Time.Compare(a.Time), cmp.Compare(b.Revision, a.Revision))
	})
	return all
}

// useLedger takes over the ledger, unless it describes another cluster of the same name.
func (c *checkup) useLedger() {
	w, known := &c.Workstation, c.Ledger
	ours := slices.ContainsFunc(c.hosts, func(h *engine.Host) bool {
		return known.Has(h.Want.Member.ClientURL) || h.Facts.Record.ClusterID == known.ClusterID
	})
	superseded := slices.ContainsFunc(c.Observation.Hosts, func(h diagnosis.Host) bool {
		return h.Member.Serves && slices.Contains(known.Replaced, h.ClusterID)
	})
	switch {
	case c.Copy.Is && !ledger.IsSeparate(c.Cluster):
		c.Ledger = ledger.Entry{}
	case !ours && superseded && len(known.Members) > 0:
		c.Ledger, w.Elsewhere = ledger.Entry{}, endpoints(known.Members)
	default:
		w.ClusterID, w.Lineage, w.Revision = known.ClusterID, report.At("", known.Lineage).Lineage, known.Reached
		w.Replaced, w.Since, w.Deleted = known.Replaced, known.Since, known.Deleted
		for i, h := range c.hosts {
			c.Observation.Hosts[i].Relocated = !h.Facts.Unit.Loaded && h.Facts.Record.ClusterID == known.ClusterID &&
				slices.ContainsFunc(known.Members, func(m ledger.Member) bool { return m.Name == h.Name && m.ClientURL != h.Want.Member.ClientURL })
		}
	}
}

func endpoints(members []ledger.Member) (urls []string) {
	for _, m := range members {
		urls = append(urls, m.ClientURL)
	}
	return urls
}

// Expiry returns the end of the first certificate in a PEM text; zero if it cannot be read.
func Expiry(text []byte) time.Time {
	if cert := firstCertificate(text); cert != nil {
		return cert.NotAfter
	}
	return time.Time{}
}

func firstCertificate(text []byte) *x509.Certificate {
	block, _ := pem.Decode(text)
	if block == nil {
		return nil
	}
	cert, _ := x509.ParseCertificate(block.Bytes) // nil after an error
	return cert
}

// lastEnd returns when the last certificate of a bundle expires.
func lastEnd(bundle []byte) (last time.Time) {
	for block, rest := pem.Decode(bundle); block != nil; block, rest = pem.Decode(rest) {
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil && cert.NotAfter.After(last) {
			last = cert.NotAfter
		}
	}
	return last
}

// distrusts reports whether a host lacks the CA of muster's client certificate, as after it was set
// back to before a replacement of the CA.
func (c *checkup) distrusts(h *engine.Host) bool {
	trusted := h.Facts.Files[path.Join(desired.PKIDir(c.Cluster), "ca.crt")].Text
	if c.client == nil || trusted == "" {
		return false
	}
	return signs(c.PKI.Trusted(), c.client) && !signs([]byte(trusted), c.client)
}

func signs(bundle []byte, client *tls.Config) bool {
	for block, rest := pem.Decode(bundle); block != nil; block, rest = pem.Decode(rest) {
		if ca, err := x509.ParseCertificate(block.Bytes); err == nil && client.Certificates[0].Leaf.CheckSignatureFrom(ca) == nil {
			return true
		}
	}
	return false
}
