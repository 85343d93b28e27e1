package diagnosis

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"muster/kvserver/report"
	"muster/pki"
)

// hasCA is false before the first apply.
func (dir CertificateDir) hasCA() bool      { return len(dir.CAs) > 0 }
func (dir CertificateDir) isOutdated() bool { return dir.Outdated != "" }

// needsKey reports that apply and replace are known to need the CA key, which is missing.
func (e Evidence) needsKey() bool {
	return e.Certificates.Is(func(dir CertificateDir) bool { return dir.NeedsKey })
}

// exports returns the exported certificates that are known.
func (e Evidence) exports() []pki.Copy {
	if all, ok := e.Exports.Get(); ok {
		return all
	}
	return nil
}

func (dir CertificateDir) outdated() Finding {
	return Finding{Where: Cluster, Code: PKIOutdated, Needs: PKI, Next: Command{Verb: RecoverCerts}, What: dir.Outdated,
		Remedy: dir.OutdatedHint}
}

// wrongCertificateDir checks that the certificate directory is the one of the cluster.
func wrongCertificateDir(c *cluster) Findings {
	recorded := only(c.examined, func(h examinedHost) bool { return h.CA != "" })
	dir, ok := c.Certificates.Get()
	trustsDir := func(h examinedHost) bool { return slices.Contains(dir.CAs, h.CA) || h.FormerCA }
	running := only(c.examined, func(h examinedHost) bool { return h.Running })
	next := Command{Verb: RecoverCerts}
	switch {
	case len(recorded) == 0:
	case !ok:
		return Findings{{
			Where: Cluster, Code: PKIMissing, What: c.Certificates.Reason(), Next: next,
			Remedy: "set pki.dir to the directory that the cluster was created with, or " + next.run() +
				" to copy the certificates back from the hosts",
		}}
	case !slices.ContainsFunc(recorded, trustsDir):
		return Findings{{
			Where: Cluster, Code: PKIOutdated, Needs: PKI, Next: next,
			What:   fmt.Sprintf("the hosts trust another CA (SHA-256 %.16s...) than the one in %s", recorded[0].CA, c.Setup.PKIDir),
			Remedy: "get the current directory, for example with git pull; if it is lost, run " + next.String(),
		}}
	case dir.isOutdated() && !c.listed && len(running) == len(c.hosts):
		// All members run and none answers, as after the end of a CA rotation.
		return Findings{dir.outdated()}
	}
	return nil
}

// behindHosts reports an outdated directory with which the members can still be asked. It hides no
// other finding, but comes first: every command that repairs refuses that directory.
func behindHosts(c *cluster) Findings {
	dir, ok := c.Certificates.Get()
	if !ok || !dir.isOutdated() {
		return nil
	}
	f := dir.outdated()
	f.Warning, f.place = true, first
	return Findings{f}
}

func (c *cluster) expired(t time.Time) bool { return !t.IsZero() && c.Now.After(t) }

func expiredCertificates(c *cluster) Findings {
	dir, ok := c.Certificates.Get()
	hosts := only(c.examined, func(h examinedHost) bool {
		return h.hasIntactData() && (c.expired(h.CertificatesExpire) || c.expired(h.CAExpires))
	})
	f := Finding{Where: Cluster, Code: CertificatesExpired, Next: Command{Verb: RenewCerts}}
	switch {
	case ok && c.expired(dir.CAExpires):
		f.What, f.Next = "the CA expired on "+dir.CAExpires.Format(time.DateOnly), Command{Verb: RotateCA}
	case len(hosts) > 0:
		f.What = "the certificates on " + names(hosts, ", ") + " have expired"
	case ok && c.expired(dir.ClientExpires):
		f.What = fmt.Sprintf("muster's client certificate in %s expired on %s; those of the members are valid",
			c.Setup.PKIDir, dir.ClientExpires.Format(time.DateOnly))
	default:
		return nil
	}
	return append(stoppedMembers(c), signed(c, f)) // the certs commands need running members
}

// signed completes a finding whose command has to sign certificates.
func signed(c *cluster, f Finding) Finding {
	f.Remedy = f.Next.run()
	canSign := c.Certificates.Is(func(dir CertificateDir) bool { return dir.CanSign })
	switch w := c.Setup; {
	case w.ExternalCA && f.Next.Verb == RotateCA:
		f.Needs, f.Next = PKI, Command{RequestCerts, "--all"}
		f.Remedy = fmt.Sprintf("add your new CA to %s/ca.crt, have it sign the requests of %s, and %s", w.PKIDir, f.Next, apply.run())
	case w.ExternalCA:
		f.Needs, f.Remedy = PKI, f.Remedy+", and have your CA sign the requests that it writes"
	case !canSign && f.Next.Verb != RotateCA:
		f.Next = Command{Verb: RotateCA}
		f.Remedy = fmt.Sprintf("the CA key is not in %s: put it there and run muster certs renew, or run %s to create a new CA", w.PKIDir, f.Next)
	}
	return f
}

// Certificate has the dates of a certificate file. It is zero if the file has no certificate.
type Certificate struct {
	File       string
	Begin, End time.Time
}

func (c *cluster) endsSoon(cert Certificate) bool {
	return !cert.Begin.IsZero() && !c.expired(cert.End) && report.ExpiresSoon(cert.Begin, cert.End, c.Now)
}

func (c *cluster) until(end time.Time) string {
	return fmt.Sprintf("on %s, in %s", end.Format(time.DateOnly), strings.TrimSpace(humanize.RelTime(c.Now, end, "", "")))
}

// expiringCertificates warns before the end of the CA, or else of the certificates, which cannot outlast it.
func expiringCertificates(c *cluster) (found Findings) {
	f := Finding{Where: Cluster, Code: CertificatesExpire, Warning: true, Next: Command{Verb: RenewCerts}}
	if dir, ok := c.Certificates.Get(); ok && c.endsSoon(dir.Signer) {
		f.What, f.Next = "the CA expires "+c.until(dir.Signer.End)+", and all certificates with it", Command{Verb: RotateCA}
		found = append(found, signed(c, f))
		return found
	}
	hosts := only(c.examined, func(h examinedHost) bool {
		return c.endsSoon(Certificate{Begin: h.CertificatesBegin, End: h.CertificatesExpire})
	})
	if len(hosts) > 0 {
		first := slices.MinFunc(hosts, func(a, b examinedHost) int { return a.CertificatesExpire.Compare(b.CertificatesExpire) })
		f.What = fmt.Sprintf("the certificates on %s expire %s", names(hosts, ", "), c.until(first.CertificatesExpire))
		found = append(found, scheduled(c, signed(c, f)))
	}
	for _, a := range c.apiServers {
		if c.endsSoon(a.Client) && (len(hosts) == 0 || !a.Delivered) {
			f.Where, f.What = a.Machine, fmt.Sprintf("the kube-apiserver's certificate %s expires %s", a.Client.File, c.until(a.Client.End))
			found = append(found, newFiles(c, a, f))
		}
	}
	return found
}

// keyAway names no command: the key may be in a safe place.
func keyAway(c *cluster) (found Findings) {
	lacksKey := c.Certificates.Is(func(dir CertificateDir) bool { return dir.hasCA() && !dir.CanSign })
	if lacksKey && !c.Setup.ExternalCA && !c.Setup.KeyElsewhere {
		found = append(found, Finding{
			Where: Cluster, Code: CAKeyMissing, Warning: true,
			What:   "the CA key is not in " + c.Setup.PKIDir + ", so no certificate can be renewed, and no host can be added",
			Remedy: "put the key there; if it is lost, run muster certs rotate-ca; if you keep it elsewhere, add ca-key-missing to ignoreWarnings in the inventory",
		})
	}
	return found
}

// missingKey comes before the first command that would have to sign a certificate.
func missingKey(c *cluster) Findings {
	if !c.needsKey() {
		return nil
	}
	next := Command{Verb: RotateCA}
	f := Finding{
		Where: Cluster, Code: CAKeyMissing, Next: next, place: beforeSigning,
		What:   "the next repair needs a new certificate, and the CA key is not in " + c.Setup.PKIDir,
		Remedy: "put the key there; if it is lost, run " + next.String() + " to create a new CA",
	}
	if moved := only(c.examined, func(h examinedHost) bool { return h.Serves() && c.moved(h) }); len(moved) > 0 {
		f.Needs, f.Next = PKI, status
		f.Remedy = fmt.Sprintf("put the key there; if it is lost, enter the old address of %s in the inventory, run %s, and change the address afterwards", names(moved, ", "), next)
	}
	return Findings{f}
}

// distrustingHosts reports the hosts that have missed a replacement of the CA.
func distrustingHosts(c *cluster) (found Findings) {
	if c.Certificates.Is(CertificateDir.isOutdated) {
		return found
	}
	for _, h := range only(c.examined, func(h examinedHost) bool { return h.Distrusts }) {
		found = append(found, Finding{Where: h.Name, Code: CertificateWrong,
			What: "this host does not trust the present CA in " + c.Setup.PKIDir, Next: apply, Remedy: apply.run() + " to install it"})
	}
	return found
}
