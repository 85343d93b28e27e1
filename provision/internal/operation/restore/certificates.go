package restore

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"muster/pki"
	"muster/provision/hint"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/collector"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/desired"
	"muster/provision/inventory"
)

// authority gives the restored cluster its certificates, with a new CA if it needs one.
type authority struct {
	*engine.Run
	pki          *pki.Store
	copy         *converge.Copy
	certificates *converge.Certificates
	installer    *converge.Installer

	keyLost bool // Request.CAKeyLost
	isNew   bool // the restore has created the CA
}

const keyHint = "put the key back for this run; if it is lost, run the same command with --new-ca, after which every client needs new certificate files"

// checkCAKey fails if makeCertificates would ask for --new-ca. It changes nothing, so it can come
// before the confirmation, and before a recovery stops the members.
func (s *authority) checkCAKey(ctx context.Context) error {
	if has, _ := s.pki.HasKey(); has || s.keyLost || s.copy.Is || s.Cluster.PKI.External || len(s.Cluster.Siblings()) > 0 {
		return nil
	}
	bundle, due, _ := s.pki.Examine(desired.Certificates(s.Cluster))    // makeCertificates reports an error
	if len(due) == 0 || time.Now().After(collector.Expiry(bundle.CA)) { // a missing or expired CA is replaced
		return nil
	}
	if begun, _ := s.pki.Rotation(ctx); begun.Expired {
		return nil
	}
	return engine.Local(hint.Add(fmt.Errorf("create the certificate %s (%s): %w in %s", due[0].Path, due[0].Reason, pki.ErrKeyMissing, s.Cluster.PKI.Dir), keyHint))
}

// makeCertificates creates the missing certificates. A CA
// that has expired, or whose key is lost, is replaced, unless other clusters have it too.
func (s *authority) makeCertificates(ctx context.Context) error {
	_, missing := os.Stat(filepath.Join(s.Cluster.PKI.Dir, "ca.crt"))
	err := s.certificates.Make(ctx)
	if missing != nil && err == nil {
		s.warnOfNewCA()
	}
	if !s.Cluster.PKI.External && len(s.Cluster.Siblings()) == 0 {
		begun, _ := s.pki.Rotation(ctx)
		noKey := errors.Is(err, pki.ErrKeyMissing)
		switch {
		case s.copy.Is && (noKey || errors.Is(err, pki.ErrExpired)): // the original may use the same directory
			err = engine.Local(hint.Add(err, "give the copy a CA of its own: set pki.dir in its inventory to a new directory"))
		case errors.Is(err, pki.ErrExpired), begun.Expired, noKey && s.keyLost:
			err = s.replaceCA(ctx)
		case noKey: // it may only be kept elsewhere
			err = engine.Local(hint.Add(err, keyHint))
		}
	}
	return err
}

func (s *authority) warnOfNewCA() {
	s.isNew = true
	s.Report(engine.Warning, "certificates", "", "the CA is new: every client needs new certificate files from "+ClientFilesFrom(s.Cluster))
}

// ClientFilesFrom names where clients get their certificates and unencrypted keys.
func ClientFilesFrom(cluster *inventory.Cluster) string {
	if len(cluster.PKI.Recipients) > 0 {
		return "muster certs export"
	}
	return cluster.PKI.Dir
}

// replaceCA goes through all phases of a rotation at once, because muster certs rotate-ca needs
// members that run. Each phase can be repeated.
func (s *authority) replaceCA(ctx context.Context) error {
	if _, err := s.pki.StartRotation(ctx, desired.Certificates(s.Cluster)); err != nil {
		return engine.Local(err)
	}
	if err := s.pki.SwitchCA(ctx); err != nil {
		return engine.Local(err)
	}
	s.warnOfNewCA()
	if err := s.certificates.Make(ctx); err != nil {
		return err
	}
	// Before the old CA goes: a host whose record names an unknown one is refused.
	recorded := s.Only(func(h *engine.Host) bool { return h.Facts.Record != (actual.Record{}) })
	if err := s.On(recorded, func(h *engine.Host) error { return s.installer.Record(ctx, h) }); err != nil {
		return err
	}
	if err := s.pki.DropOldCA(ctx); err != nil {
		return engine.Local(err)
	}
	if _, err := s.pki.EndRotation(ctx); err != nil {
		return engine.Local(err)
	}
	return s.certificates.Make(ctx)
}
