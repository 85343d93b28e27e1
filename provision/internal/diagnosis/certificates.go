package diagnosis

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"muster/kvserver/report"
)

// workstation checks that the pki directory is the one of the cluster.
func (d *diagnosis) workstation() {
	w := d.Workstation
	recorded := d.only(func(h host) bool { return h.CA != "" })
	next := Command{Verb: RecoverCerts}
	switch {
	case len(recorded) == 0:
	case w.PKIError != "":
		d.add(Finding{
			Where: Cluster, Code: PKIMissing, What: w.PKIError, Next: next,
			Remedy: "set pki.dir to the directory that the cluster was created with, or run " + next.String() + " to copy the certificates back from the hosts",
		})
	case !slices.ContainsFunc(recorded, func(h host) bool { return slices.Contains(w.CAs, h.CA) || h.FormerCA }):
		d.add(Finding{
			Where: Cluster, Code: PKIOutdated, Needs: PKI, Next: next,
			What:   fmt.Sprintf("the hosts trust another CA (SHA-256 %.16s...) than the one in %s", recorded[0].CA, w.PKIDir),
			Remedy: "get the current directory, for example with git pull; if it is lost, run " + next.String(),
		})
	case w.Outdated != "" && !d.Listed && len(d.only(func(h host) bool { return !h.Running })) == 0:
		// All members run and none answers, as after the end of a replacement of the CA.
		d.add(Finding{Where: Cluster, Code: PKIOutdated, Needs: PKI, Next: next, What: w.Outdated, Remedy: w.OutdatedHint})
	}
}

// behindHosts reports an outdated directory with which the members can still be asked. It hides no
// other finding, but comes first: every command that repairs refuses that directory.
func (d *diagnosis) behindHosts() {
	if w := d.Workstation; w.Outdated != "" {
		d.found = slices.Insert(d.found, 0, Finding{
			Where: Cluster, Code: PKIOutdated, Warning: true, Needs: PKI, Next: Command{Verb: RecoverCerts}, What: w.Outdated, Remedy: w.OutdatedHint,
		})
	}
}

func (d *diagnosis) expired(t time.Time) bool { return !t.IsZero() && d.Now.After(t) }

func (d *diagnosis) certificates() {
	w := d.Workstation
	hosts := d.only(func(h host) bool {
		return h.data.state == intact && (d.expired(h.CertificatesExpire) || d.expired(h.CAExpires))
	})
	f := Finding{Where: Cluster, Code: CertificatesExpired, Next: Command{Verb: RenewCerts}}
	switch {
	case d.expired(w.CAExpires):
		f.What, f.Next = "the CA expired on "+w.CAExpires.Format(time.DateOnly), Command{Verb: RotateCA}
	case len(hosts) > 0:
		f.What = "the certificates on " + names(hosts, ", ") + " have expired"
	case d.expired(w.ClientExpires):
		f.What = fmt.Sprintf("muster's client certificate in %s expired on %s; those of the members are valid", w.PKIDir, w.ClientExpires.Format(time.DateOnly))
	default:
		return
	}
	// The certs commands need running members.
	d.stopped()
	d.add(d.signed(f))
}

// signed completes a finding whose command has to sign certificates.
func (d *diagnosis) signed(f Finding) Finding {
	f.Remedy = f.Next.run()
	switch w := d.Workstation; {
	case w.ExternalCA && f.Next.Verb == RotateCA:
		f.Needs, f.Next = PKI, Command{RequestCerts, "--all"}
		f.Remedy = fmt.Sprintf("add your new CA to %s/ca.crt, have it sign the requests of %s, and %s", w.PKIDir, f.Next, apply.run())
	case w.ExternalCA:
		f.Needs, f.Remedy = PKI, f.Remedy+", and have your CA sign the requests that it writes"
	case !w.CanSign && f.Next.Verb != RotateCA:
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

func (d *diagnosis) endsSoon(c Certificate) bool {
	return !c.Begin.IsZero() && !d.expired(c.End) && report.ExpiresSoon(c.Begin, c.End, d.Now)
}

func (d *diagnosis) until(end time.Time) string {
	return fmt.Sprintf("on %s, in %s", end.Format(time.DateOnly), strings.TrimSpace(humanize.RelTime(d.Now, end, "", "")))
}

// expiring warns before the end of the CA, or else of the certificates, which cannot outlast it.
func (d *diagnosis) expiring() {
	f := Finding{Where: Cluster, Code: CertificatesExpire, Warning: true, Next: Command{Verb: RenewCerts}}
	if ca := d.Workstation.Signer; d.endsSoon(ca) {
		f.What, f.Next = "the CA expires "+d.until(ca.End)+", and all certificates with it", Command{Verb: RotateCA}
		d.add(d.signed(f))
		return
	}
	hosts := d.only(func(h host) bool {
		return d.endsSoon(Certificate{Begin: h.CertificatesBegin, End: h.CertificatesExpire})
	})
	if len(hosts) > 0 {
		first := slices.MinFunc(hosts, func(a, b host) int { return a.CertificatesExpire.Compare(b.CertificatesExpire) })
		f.What = fmt.Sprintf("the certificates on %s expire %s", names(hosts, ", "), d.until(first.CertificatesExpire))
		d.add(d.scheduled(d.signed(f)))
	}
	for _, a := range d.APIServers {
		if d.endsSoon(a.Client) && (len(hosts) == 0 || !a.Delivered) {
			f.Where, f.What = a.Machine, fmt.Sprintf("the kube-apiserver's certificate %s expires %s", a.Client.File, d.until(a.Client.End))
			d.add(d.newFiles(a, f))
		}
	}
}

// keyAway names no command: the key may be in a safe place.
func (d *diagnosis) keyAway() {
	if w := d.Workstation; len(w.CAs) > 0 && !w.CanSign && !w.ExternalCA && !w.KeyElsewhere {
		d.add(Finding{
			Where: Cluster, Code: CAKeyMissing, Warning: true,
			What:   "the CA key is not in " + w.PKIDir + ", so no certificate can be renewed, and no host can be added",
			Remedy: "put the key there; if it is lost, run muster certs rotate-ca; if you keep it elsewhere, add ca-key-missing to ignoreWarnings in the inventory",
		})
	}
}

// missingKey comes before the first command that would have to sign a certificate.
func (d *diagnosis) missingKey() {
	at := slices.IndexFunc(d.found, func(f Finding) bool { return f.Next.Verb == Apply || f.Next.Verb == Replace })
	if at < 0 || !d.Workstation.NeedsKey {
		return
	}
	next := Command{Verb: RotateCA}
	f := Finding{
		Where: Cluster, Code: CAKeyMissing, Next: next,
		What:   "the next repair needs a new certificate, and the CA key is not in " + d.Workstation.PKIDir,
		Remedy: "put the key there; if it is lost, run " + next.String() + " to create a new CA",
	}
	if moved := d.only(func(h host) bool { return h.Member.Serves && d.moved(h) }); len(moved) > 0 {
		f.Needs, f.Next = PKI, status
		f.Remedy = fmt.Sprintf("put the key there; if it is lost, enter the old address of %s in the inventory, run %s, and change the address afterwards", names(moved, ", "), next)
	}
	d.found = slices.Insert(d.found, at, f)
}

// distrusting reports the hosts that have missed a replacement of the CA.
func (d *diagnosis) distrusting() {
	if d.Workstation.Outdated != "" {
		return
	}
	for _, h := range d.only(func(h host) bool { return h.Distrusts && !d.explained(h) }) {
		d.add(Finding{Where: h.Name, Code: CertificateWrong, What: "this host does not trust the present CA in " + d.Workstation.PKIDir, Next: apply, Remedy: apply.run() + " to install it"})
	}
}
