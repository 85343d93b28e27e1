package checkup

import (
	"crypto/x509"
	"encoding/pem"
	"time"

	"muster/provision/internal/ledger"
	"muster/provision/member"
	"muster/provision/observed"
	"muster/provision/snapshot"
)

// workstation reads the ledger and the certificates.
func (c *checkup) workstation() {
	var err error
	if c.ledger, err = ledger.Read(c.Cluster); err != nil {
		c.Log.Info("ignoring the ledger", "error", err)
	}
	w, dir := &c.Workstation, c.Cluster.PKI.Dir
	w.PKIDir, w.ExternalCA = dir, c.Cluster.PKI.External
	w.ClusterID, w.History, w.Revision, w.Replaced = c.ledger.ClusterID, c.ledger.History, c.ledger.Reached, c.ledger.Replaced
	if saved, _ := snapshot.List(ledger.Dir(c.Cluster), c.Cluster.Name); len(saved) > 0 { // an error means none
		w.Snapshot = saved[0].Path
	}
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
	w.CanSign, _ = c.PKI.HasKey()
	w.CAExpires, w.ClientExpires = lastEnd(ca), Expiry(pair.Cert)
	if c.Now.After(w.ClientExpires) || c.Now.After(w.CAExpires) {
		c.client = nil
	}
}

// Expiry returns the end of the first certificate in a PEM text; zero if it cannot be read.
func Expiry(text []byte) time.Time {
	if block, _ := pem.Decode(text); block != nil {
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil {
			return cert.NotAfter
		}
	}
	return time.Time{}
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
