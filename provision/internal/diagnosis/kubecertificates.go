package diagnosis

import (
	"fmt"

	"muster/templates/shellword"
)

// kubeadmServing is where kubeadm keeps the certificate of the kube-apiserver.
const kubeadmServing = "/etc/kubernetes/pki/apiserver.crt"

// kubeadmRenewal names each certificate: without a working API, "renew all" expects a local etcd, and fails halfway.
// It restarts the pods as kubeadm's manual does; the kubelet reads the manifests every 20 seconds. systemd-run puts them
// back also if the SSH connection ends. The command has no process IDs, because a mail may be read days later.
const kubeadmRenewal = `cd /etc/kubernetes && echo apiserver apiserver-kubelet-client front-proxy-client *admin.conf ` +
	`controller-manager.conf scheduler.conf | xargs -n 1 kubeadm certs renew && systemd-run --wait sh -c "cd /etc/kubernetes && ` +
	`mkdir -p stopped && mv manifests/kube-*.yaml stopped && sleep 25 && mv stopped/kube-*.yaml manifests"`

// servingCertificates warns of the certificate that a kube-apiserver shows to its clients. kubeadm's other ones end with it.
func servingCertificates(c *cluster) (found Findings) {
	for _, a := range c.apiServers {
		if c.endsSoon(Certificate{Begin: a.ServesFrom, End: a.ServesUntil}) {
			what := fmt.Sprintf("the kube-apiserver's certificate %s expires %s; its clients will refuse it then",
				a.ServingFile, c.until(a.ServesUntil))
			found = append(found, a.renewal(Finding{Where: a.Machine, Code: APIServerExpires, Warning: true, What: what}))
		}
	}
	return found
}

// renewal completes a finding about that certificate.
func (a APIServer) renewal(f Finding) Finding {
	if !a.Pod || a.ServingFile != kubeadmServing {
		f.Needs, f.Next = Inspection, status
		f.Remedy = "renew the certificates of Kubernetes with its installer, as with kubeadm certs renew all, and restart the control plane"
		return f
	}
	if a.Renewed {
		f.Next = Command{Verb: RenewCerts}
		f.Remedy = f.Next.run() + ", and check that its cron job runs; then replace your copies of admin.conf"
		return f
	}
	f.Next = Command{Exec, a.Machine + " -- " + shellword.Quote(kubeadmRenewal)}
	f.Remedy = "on one machine at a time " + f.Next.run() +
		"; that stops its control plane for a minute; then replace your copies of admin.conf; " +
		"with kubernetes.renewCertificates: true, the renewal cron job does that"
	return f
}
