//go:build linux

package drill

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

// Variants of the accidents that involve the workstation.
const (
	everywhere    = "everywhere"
	onHosts       = "only on these hosts"
	onWorkstation = "only on the workstation"
	pkiCopied     = "there is a copy of the certificates"
	newCA         = "the CA was replaced"
	nextRepair    = "the next one of the operator"
	twice         = "twice"
)

func (e *episode) expire(a accident) {
	dir := e.workstation.pki()
	if e.workstation.pkiMissing {
		dir = e.workstation.pkiCopy
	}
	ca, err := tls.LoadX509KeyPair(filepath.Join(dir, "ca.crt"), filepath.Join(dir, "ca.key"))
	if err != nil {
		e.note("nothing happens: the CA key is lost")
		return
	}
	expired := map[string][]byte{}
	if a.variant != onHosts {
		e.expireIn(dir, ca, expired)
	}
	if a.variant == onWorkstation {
		return
	}
	if a.variant == everywhere {
		a.victims = nil
		for i := range e.machines {
			a.victims = append(a.victims, i)
		}
	}
	e.whileOff(a, func(victims []*machine) { // open connections would survive
		for _, m := range victims {
			e.expireIn(m.path("etc/muster/pki"), ca, expired)
		}
	})
}

// expireIn signs the certificates of a CA again, with dates in the past. Equal certificates stay
// equal: expired has the new one for each old one.
func (e *episode) expireIn(dir string, ca tls.Certificate, expired map[string][]byte) {
	filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error {
		text, _ := os.ReadFile(path)
		block, _ := pem.Decode(text)
		if block == nil || block.Type != "CERTIFICATE" {
			return nil
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		e.must(err)
		if cert.IsCA || cert.CheckSignatureFrom(ca.Leaf) != nil {
			return nil //nolint:nilerr // a certificate of another CA stays as it is
		}
		if expired[string(text)] == nil {
			cert.NotBefore, cert.NotAfter = time.Now().Add(-48*time.Hour), time.Now().Add(-2*time.Hour)
			der, err := x509.CreateCertificate(rand.Reader, cert, ca.Leaf, cert.PublicKey, ca.PrivateKey)
			e.must(err)
			expired[string(text)] = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
		}
		e.must(os.WriteFile(path, expired[string(text)], 0o600))
		return nil
	})
}

// leaveWorkstation takes the directory away. With copied, its certificates can be brought back.
func (e *episode) leaveWorkstation(copied bool) {
	w := &e.workstation
	if _, err := os.Stat(w.pki()); err == nil && !w.pkiMissing {
		w.pkiMissing, w.pkiCopy = true, ""
		if copied {
			w.pkiCopy = filepath.Join(e.t.TempDir(), "pki")
			e.must(copyTree(w.pki(), w.pkiCopy))
		}
	}
	e.must(os.RemoveAll(w.dir))
	e.model.remembered = set{}
}

// loseWorkstation leaves only the inventory, which is under version control.
func (e *episode) loseWorkstation(a accident) {
	e.leaveWorkstation(a.variant == pkiCopied)
	e.writeInventory()
}

// outdateWorkstation lets a colleague change the certificates in another copy of the directory.
func (e *episode) outdateWorkstation(a accident) {
	before, remembered := filepath.Join(e.t.TempDir(), "workstation"), e.model.remembered
	e.must(copyTree(e.workstation.dir, before))
	if a.variant == newCA {
		e.command("certs", "rotate-ca", "--timeout", briefly)
	} else {
		e.command("certs", "renew", "--all", "--timeout", briefly)
	}
	e.leaveWorkstation(true)
	e.must(copyTree(before, e.workstation.dir))
	e.model.remembered = remembered
}

// briefly is the timeout of commands that are accidents themselves, and often cannot succeed.
const briefly = "15s"

func (e *episode) killCommand(a accident) {
	e.killAfter = 1 + a.number%(3*e.members+2)
	switch a.variant {
	case nextRepair:
		return
	case "apply":
		e.workstation.snapshotCount++
		e.writeInventory()
		e.command("apply", "--timeout", briefly)
	case "restore":
		e.goBack(a)
	default:
		e.command("certs", "rotate-ca", "--timeout", briefly)
	}
	e.killAfter = 0
}

// applyBlindly is a pipeline that creates the missing machines and runs apply.
func (e *episode) applyBlindly(accident) {
	e.replaceLostMachines()
	e.command("apply", "--timeout", briefly)
}

// goBack is a restore that the operator wants.
func (e *episode) goBack(a accident) {
	e.forked = true
	e.command("restore", e.savedSnapshot())
	if a.variant == twice {
		e.write(e.settle(e.machines))
		e.command("restore", e.savedSnapshot())
	}
}
