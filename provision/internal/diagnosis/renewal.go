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

// outlived warns those who rely on kubeadm's upgrades to renew everything.
func (d *diagnosis) outlived() {
	hosts := d.only(func(h host) bool { return !h.CertificatesExpire.IsZero() })
	if !d.Workstation.NoSchedule || len(hosts) == 0 || len(d.APIServers) == 0 {
		return
	}
	end := slices.MinFunc(hosts, func(a, b host) int { return a.CertificatesExpire.Compare(b.CertificatesExpire) }).CertificatesExpire
	last := slices.MaxFunc(d.APIServers, func(a, b APIServer) int { return a.ServesUntil.Compare(b.ServesUntil) })
	if !last.ServesUntil.After(end.Add(installationTime)) {
		return
	}
	f := d.signed(Finding{
		Where: Cluster, Code: NoRenewal, Warning: true, Next: Command{RenewCerts, "--all"},
		What: fmt.Sprintf("the certificates of the members expire on %s, before that of the kube-apiserver on %s (%s), and nothing on this workstation renews them",
			end.Format(time.DateOnly), last.Machine, last.ServesUntil.Format(time.DateOnly)),
	})
	f.Remedy += "; kubeadm does not renew them, so upgrade with muster kubeadm upgrade, or schedule muster certs renew"
	d.add(f)
}

// overdue needs only the certificates on the hosts, so every workstation notices a job that does not run.
func (d *diagnosis) overdue() {
	hosts := d.only(func(h host) bool {
		lifetime := h.CertificatesExpire.Sub(h.CertificatesBegin)
		late := h.CertificatesExpire.Sub(d.Now) < lifetime/3-min(RenewalDays*24*time.Hour, lifetime/12)
		renewable := h.CertificatesExpire.Before(d.Workstation.Signer.End)
		return !h.CertificatesBegin.IsZero() && late && renewable
	})
	if len(hosts) == 0 {
		return
	}
	end := slices.MinFunc(hosts, func(a, b host) int { return a.CertificatesExpire.Compare(b.CertificatesExpire) }).CertificatesExpire
	d.add(d.scheduled(d.signed(Finding{
		Where: Cluster, Code: RenewalOverdue, Warning: true, Next: Command{Verb: RenewCerts},
		What: fmt.Sprintf("no job has renewed the certificates on %s, which expire %s", names(hosts, ", "), d.until(end)),
	})))
}

// scheduled adds the line for cron to a finding that a working job would have prevented.
func (d *diagnosis) scheduled(f Finding) Finding {
	if w := d.Workstation; w.RenewalAdvice != "" && f.Next.Verb == RenewCerts && !w.ExternalCA {
		f.Remedy += "; then repair the job in cron, or " + w.RenewalAdvice
	}
	return f
}
