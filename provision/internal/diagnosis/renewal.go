package diagnosis

import (
	"fmt"
	"slices"
	"time"
)

// RenewalDays is the longest time between two runs of a schedule. A weekly one is enough.
const RenewalDays = 8

// installationTime is how much younger kubeadm's certificates can be without an upgrade in between.
const installationTime = 30 * 24 * time.Hour

// outlivedCertificates warns those who rely on kubeadm's upgrades to renew everything.
func outlivedCertificates(c *cluster) (found Findings) {
	hosts := only(c.examined, func(h examinedHost) bool { return !h.CertificatesExpire.IsZero() })
	if !c.LacksRenewalJob() || len(hosts) == 0 || len(c.apiServers) == 0 {
		return found
	}
	end := slices.MinFunc(hosts, func(a, b examinedHost) int { return a.CertificatesExpire.Compare(b.CertificatesExpire) }).CertificatesExpire
	last := slices.MaxFunc(c.apiServers, func(a, b APIServer) int { return a.ServesUntil.Compare(b.ServesUntil) })
	if !last.ServesUntil.After(end.Add(installationTime)) {
		return found
	}
	f := signed(c, Finding{
		Where: Cluster, Code: NoRenewal, Warning: true, Next: Command{RenewCerts, "--all"},
		What: fmt.Sprintf("the certificates of the members expire on %s, before that of the kube-apiserver on %s (%s), and nothing on this workstation renews them",
			end.Format(time.DateOnly), last.Machine, last.ServesUntil.Format(time.DateOnly)),
	})
	f.Remedy += "; kubeadm does not renew them, so upgrade with muster kubeadm upgrade, or schedule muster certs renew"
	found = append(found, f)
	return found
}

// overdueRenewal needs only the certificates on the hosts, so every workstation notices a job that does not run.
func overdueRenewal(c *cluster) (found Findings) {
	hosts := only(c.examined, func(h examinedHost) bool {
		lifetime := h.CertificatesExpire.Sub(h.CertificatesBegin)
		late := h.CertificatesExpire.Sub(c.Now) < lifetime/3-min(RenewalDays*24*time.Hour, lifetime/12)
		renewable := c.Certificates.Is(func(dir CertificateDir) bool { return h.CertificatesExpire.Before(dir.Signer.End) })
		return !h.CertificatesBegin.IsZero() && late && renewable
	})
	if len(hosts) == 0 {
		return found
	}
	end := slices.MinFunc(hosts, func(a, b examinedHost) int { return a.CertificatesExpire.Compare(b.CertificatesExpire) }).CertificatesExpire
	found = append(found, scheduled(c, signed(c, Finding{
		Where: Cluster, Code: RenewalOverdue, Warning: true, Next: Command{Verb: RenewCerts},
		What: fmt.Sprintf("no job has renewed the certificates on %s, which expire %s", names(hosts, ", "), c.until(end)),
	})))
	return found
}

// scheduled adds the line for cron to a finding that a working job would have prevented.
func scheduled(c *cluster, f Finding) Finding {
	if w := c.Setup; w.RenewalAdvice != "" && f.Next.Verb == RenewCerts && !w.ExternalCA {
		f.Remedy += "; then repair the job in cron, or " + w.RenewalAdvice
	}
	return f
}
