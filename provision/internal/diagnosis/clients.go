package diagnosis

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"muster/kvserver/report"
	"muster/pki"
	"muster/provision/base/reading"
	"muster/templates/shellword"
)

// OfCopies returns the findings of Of about exported certificates.
func OfCopies(copies []pki.Copy, now time.Time) Findings {
	return outdatedExports(newCluster(Evidence{Now: now, Exports: reading.Value(copies)}))
}

// outdatedExports names each export that has to be written again.
func outdatedExports(c *cluster) (found Findings) {
	for _, cert := range c.exports() {
		next := exportAgain(cert)
		// Clusters with one certificate directory have one command for Prometheus.
		told := slices.ContainsFunc(found, func(f Finding) bool { return f.Next == next })
		if (cert.Due || cert.OldCA) && !told {
			found = append(found, Finding{
				Where: Cluster, Code: CopyOutdated, Warning: true, Next: next, What: faultOf(c, cert),
				Remedy: fmt.Sprintf("%s, and give the files to %s; if nothing uses them any more, delete %s", next.run(), userOf(cert), cert.Trace),
			})
		}
	}
	return found
}

// handedOutKeys reports one key, because a new CA ends all of them.
func handedOutKeys(c *cluster) (found Findings) {
	at := slices.IndexFunc(c.exports(), func(cert pki.Copy) bool { return cert.OpensData })
	if at < 0 {
		return found
	}
	next := exportAgain(c.exports()[at])
	found = append(found, Finding{
		Where: Cluster, Code: KeyHandedOut, Warning: true, Next: next,
		What:   "the key that an earlier muster monitoring has written for Prometheus can read and delete all data",
		Remedy: next.run() + ", and give the files to Prometheus; then run muster certs rotate-ca, after which the members refuse that key",
	})
	return found
}

func faultOf(c *cluster, cert pki.Copy) string {
	what := "the certificate that was exported for " + userOf(cert)
	if cert.Dir != "" {
		what += " to " + cert.Dir
	}
	switch {
	case cert.OldCA:
		return what + " is from before a change of the CA"
	case !cert.RenewAt.IsZero() && c.Now.After(cert.RenewAt):
		return "the alerts in " + path.Dir(cert.Dir) + " have the date of a certificate that is due or was renewed"
	}
	return what + " " + describeEnd(c, cert.End)
}

func describeEnd(c *cluster, end time.Time) string {
	if c.expired(end) {
		return "expired on " + end.Format(time.DateOnly)
	}
	return "expires " + c.until(end)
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
func otherClients(c *cluster) []report.ClientCertificate {
	var presented []report.ClientCertificate
	for _, h := range c.hosts {
		condition, ok := h.Condition.Get()
		if !ok {
			continue
		}
		for _, cert := range condition.Clients {
			if cert.Address == report.OwnMachine {
				cert.Address = h.Name
			}
			if cert.Name != pki.HealthcheckUser && (cert.Name != apiServerUser || !deliversTo(c, cert.Address)) {
				presented = append(presented, cert)
			}
		}
	}
	return report.EarliestCertificates(presented)
}

// deliversTo reports whether a connection from an address may be that of a kube-apiserver whose files muster renews.
func deliversTo(c *cluster, address string) bool {
	return slices.Contains(c.Setup.DeliversTo, address) || slices.ContainsFunc(c.apiServers, func(a APIServer) bool {
		isBehindBalancer := len(a.Members) == 0 && len(a.Others) > 0 // the members see an address of the balancer
		return a.Delivered && (a.Lease == address || isBehindBalancer)
	})
}

func clientCertificates(c *cluster) (found Findings) {
	if c.Certificates.Is(func(dir CertificateDir) bool { return c.endsSoon(dir.Signer) }) { // they all end with the CA
		return nil
	}
	for _, cert := range otherClients(c) {
		if report.ExpiresSoon(cert.Begin, cert.End, c.Now) {
			found = append(found, clientFinding(c, cert))
		}
	}
	return found
}

func clientFinding(c *cluster, cert report.ClientCertificate) Finding {
	const restart = "restart it unless it connects again by itself"
	f := Finding{
		Where: Cluster, Code: ClientExpires, Warning: true, Needs: PKI, Next: status,
		What:   fmt.Sprintf("the client %s at %s uses a certificate that %s", cert.Name, cert.Address, describeEnd(c, cert.End)),
		Remedy: "give it a new one, and " + restart,
	}
	if cert.Refused {
		f.What = fmt.Sprintf("the client %s at %s is locked out: its certificate %s", cert.Name, cert.Address, describeEnd(c, cert.End))
	}
	at := slices.IndexFunc(c.exports(), func(one pki.Copy) bool { return nameIn(one) == cert.Name })
	switch {
	case at >= 0:
		f.Needs, f.Next = "", exportAgain(c.exports()[at])
	case cert.Name == apiServerUser:
		f.Needs, f.Next = "", exportAgain(pki.Copy{Path: pki.APIServerName + ".crt"})
	default:
		return f
	}
	f.Remedy = f.Next.run() + ", give it the files, and " + restart
	return f
}

// LockedOutByRestart returns the clients that work only through connections from before the end of their certificates.
func LockedOutByRestart(e Evidence) (found Findings) {
	c := newCluster(e)
	for _, cert := range otherClients(c) {
		if c.expired(cert.End) && !cert.Refused {
			found = append(found, clientFinding(c, cert))
		}
	}
	return found
}

// UnknownClients returns the failed readings of the members that serve and have not named their clients.
func UnknownClients(e Evidence) []FailedRead {
	return only(e.FailedReads(), func(r FailedRead) bool { return r.is(memberCondition) && e.Of(r.Where).Serves() })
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
