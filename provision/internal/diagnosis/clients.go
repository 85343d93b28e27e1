package diagnosis

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"muster/kvserver/report"
	"muster/pki"
	"muster/templates/shellword"
)

// OfCopies returns the findings of Of about exported certificates.
func OfCopies(copies []pki.Copy, now time.Time) Findings {
	d := newDiagnosis(Observation{Now: now, Workstation: Workstation{Copies: copies}})
	d.copies()
	return d.found
}

// copies names each export that has to be written again.
func (d *diagnosis) copies() {
	for _, c := range d.Workstation.Copies {
		next := exportAgain(c)
		// Clusters with one certificate directory have one command for Prometheus.
		told := slices.ContainsFunc(d.found, func(f Finding) bool { return f.Next == next })
		if (c.Due || c.OldCA) && !told {
			d.add(Finding{
				Where: Cluster, Code: CopyOutdated, Warning: true, Next: next, What: d.faultOf(c),
				Remedy: fmt.Sprintf("%s, and give the files to %s; if nothing uses them any more, delete %s", next.run(), userOf(c), c.Trace),
			})
		}
	}
}

// handedOutKeys reports one key, because a new CA ends all of them.
func (d *diagnosis) handedOutKeys() {
	at := slices.IndexFunc(d.Workstation.Copies, func(c pki.Copy) bool { return c.OpensData })
	if at < 0 {
		return
	}
	next := exportAgain(d.Workstation.Copies[at])
	d.add(Finding{
		Where: Cluster, Code: KeyHandedOut, Warning: true, Next: next,
		What:   "the key that an earlier muster monitoring has written for Prometheus can read and delete all data",
		Remedy: next.run() + ", and give the files to Prometheus; then run muster certs rotate-ca, after which the members refuse that key",
	})
}

func (d *diagnosis) faultOf(c pki.Copy) string {
	what := "the certificate that was exported for " + userOf(c)
	if c.Dir != "" {
		what += " to " + c.Dir
	}
	switch {
	case c.OldCA:
		return what + " is from before a change of the CA"
	case !c.RenewAt.IsZero() && d.Now.After(c.RenewAt):
		return "the alerts in " + path.Dir(c.Dir) + " have the date of a certificate that is due or was renewed"
	}
	return what + " " + d.ends(c.End)
}

func (d *diagnosis) ends(end time.Time) string {
	if d.expired(end) {
		return "expired on " + end.Format(time.DateOnly)
	}
	return "expires " + d.until(end)
}

func clientOf(c pki.Copy) string { return strings.TrimSuffix(path.Base(c.Path), ".crt") }

// prometheusFiles is the name that muster monitoring gives to its certificate, with either server.
const prometheusFiles = "prometheus"

func userOf(c pki.Copy) string {
	switch client := clientOf(c); client {
	case prometheusFiles:
		return "Prometheus"
	case pki.APIServerName:
		return "the kube-apiserver"
	default:
		return "the client " + client
	}
}

// exportAgain returns the command that has written a copy, or one for a new directory.
func exportAgain(c pki.Copy) Command {
	switch client := clientOf(c); {
	case len(c.Args) > 1 && c.Args[0] == string(Monitoring):
		return Command{Monitoring, shellword.Join(c.Args[1:]...)}
	case len(c.Args) > 2:
		return Command{ExportCerts, shellword.Join(c.Args[2:]...)}
	case client == prometheusFiles:
		return Command{Monitoring, "./monitoring"}
	case client == pki.APIServerName:
		return Command{ExportCerts, "--for kube-apiserver ./kube-apiserver-files"}
	case path.Base(path.Dir(c.Path)) == "no-common-name":
		return Command{ExportCerts, "--no-common-name --client " + client + " ./" + client + "-files"}
	default:
		return Command{ExportCerts, "--client " + client + " ./" + client + "-files"}
	}
}

// otherClients returns the certificates that the members have seen in handshakes, without muster's own. Other rules
// know those, and an operation renews them before it could report them.
func (d *diagnosis) otherClients() []report.ClientCertificate {
	var presented []report.ClientCertificate
	for _, h := range d.hosts {
		for _, c := range h.Member.Clients {
			if c.Address == report.OwnMachine {
				c.Address = h.Name
			}
			if c.Name != pki.HealthcheckUser && (c.Name != apiServerUser || !d.deliversTo(c.Address)) {
				presented = append(presented, c)
			}
		}
	}
	return report.EarliestCertificates(presented)
}

// deliversTo reports whether a connection from an address may be that of a kube-apiserver whose files muster renews.
func (d *diagnosis) deliversTo(address string) bool {
	return slices.Contains(d.Workstation.DeliversTo, address) || slices.ContainsFunc(d.APIServers, func(a APIServer) bool {
		isBehindBalancer := len(a.Members) == 0 && len(a.Others) > 0 // the members see an address of the balancer
		return a.Delivered && (a.Lease == address || isBehindBalancer)
	})
}

func (d *diagnosis) clientCertificates() {
	for _, c := range d.otherClients() {
		if report.ExpiresSoon(c.Begin, c.End, d.Now) && !d.endsSoon(d.Workstation.Signer) {
			d.add(d.clientFinding(c))
		}
	}
}

func (d *diagnosis) clientFinding(c report.ClientCertificate) Finding {
	const restart = "restart it unless it connects again by itself"
	f := Finding{
		Where: Cluster, Code: ClientExpires, Warning: true, Needs: PKI, Next: status,
		What:   fmt.Sprintf("the client %s at %s uses a certificate that %s", c.Name, c.Address, d.ends(c.End)),
		Remedy: "give it a new one, and " + restart,
	}
	if c.Refused {
		f.What = fmt.Sprintf("the client %s at %s is locked out: its certificate %s", c.Name, c.Address, d.ends(c.End))
	}
	at := slices.IndexFunc(d.Workstation.Copies, func(one pki.Copy) bool { return nameIn(one) == c.Name })
	switch {
	case at >= 0:
		f.Needs, f.Next = "", exportAgain(d.Workstation.Copies[at])
	case c.Name == apiServerUser:
		f.Needs, f.Next = "", exportAgain(pki.Copy{Path: pki.APIServerName + ".crt"})
	default:
		return f
	}
	f.Remedy = f.Next.run() + ", give it the files, and " + restart
	return f
}

// LockedOutByRestart returns the clients that work only through connections from before the end of their certificates.
func LockedOutByRestart(o Observation) (found Findings) {
	d := newDiagnosis(o)
	for _, c := range d.otherClients() {
		if d.expired(c.End) && !c.Refused {
			found = append(found, d.clientFinding(c))
		}
	}
	return found
}

// nameIn returns the name under which a member reports a copy.
func nameIn(c pki.Copy) string {
	switch {
	case path.Base(path.Dir(c.Path)) == "monitoring":
		return pki.MonitoringUser
	case clientOf(c) == pki.APIServerName:
		return apiServerUser
	}
	return clientOf(c)
}
