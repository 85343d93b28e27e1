package lab

import (
	"flag"
	"path/filepath"
	"regexp"
	"time"

	"muster/kvserver/test/support/kubeapi"
	"muster/provision"
)

var kubernetes = flag.String("lab.kubernetes", "", "directory with kube-apiserver; without it the rows that need one are skipped")

// apiServerRows have a real kube-apiserver on the first host.
func apiServerRows() []row {
	return []row{{ // this one needs a cluster that Kubernetes has not used yet
		code: "no-kubernetes-keys", by: "doctor", long: true,
		cause: func(s *scene) { s.edit("$", "kubernetes: {apiservers: ["+s.address(0)+"]}\n"); s.run("muster apply") },
		says:  "when the control plane runs, run muster apply",
		fix:   func(s *scene, _ provision.Finding) { s.resetInventory(); s.startAPIServer(s.endpoints()); s.saveKeys() },
	}, {
		code: "apiserver-outdated", long: true,
		cause: func(s *scene) { s.startAPIServer(s.endpoints(2)) },
		says:  "in kube-apiserver.service on",
		fix:   func(s *scene, _ provision.Finding) { s.restartAPIServer(s.endpoints()) },
	}, {
		code: "apiserver-not-ready", long: true,
		cause: func(s *scene) {
			s.startAPIServer(s.endpoints())
			s.root("systemctl kill -s STOP kube-apiserver", 0)
		},
		says: "read its log",
		fix:  fixOnHost(0, "systemctl kill -s CONT kube-apiserver"),
	}, {
		code: "kubernetes-keys-differ", long: true,
		cause: func(s *scene) {
			s.startAPIServer(s.endpoints())
			s.saveKeys()
			s.root("ssh-keygen -q -t ecdsa -m PEM -N '' -f next; cat next >>"+kubeapi.AccountKey+"; rm next next.pub", 0)
		},
	}, {
		code: "no-renewal", name: "after kubeadm upgrade", long: true,
		cause: func(s *scene) {
			s.startAPIServer(s.endpoints())
			s.forgetRenewals()
			s.root("cd /var/run/kubernetes; openssl req -x509 -key apiserver.key -subj /CN=kube-apiserver -days 580 -out apiserver.crt", 0)
			s.restartAPIServer(s.endpoints() +
				" --tls-cert-file=/var/run/kubernetes/apiserver.crt --tls-private-key-file=/var/run/kubernetes/apiserver.key")
		},
		says: "muster kubeadm upgrade",
	}, {
		code: "control-plane-version-skew", long: true,
		cause: func(s *scene) {
			s.startAPIServer(s.endpoints())
			s.root(`mkdir -p /etc/kubernetes/manifests; for pod in kube-scheduler:v1.34.3 kube-apiserver:v1.34.0; do
echo "{metadata: {name: ${pod%:*}, namespace: kube-system}, spec: {containers: [{name: c, image: 'localhost:1/$pod'}]}}" \
  >/etc/kubernetes/manifests/skew-${pod%:*}.yaml; done`, 0)
		},
		says: "muster kubeadm upgrade v1.34.3", // TestLifecycle runs that script after an interrupted upgrade
		fix:  fixOnHost(0, "rm /etc/kubernetes/manifests/skew-*"),
	}, {
		code: "apiserver-certificate-expires", long: true,
		cause: func(s *scene) {
			s.startAPIServer(s.endpoints())
			s.serveUntil(20 * 24 * time.Hour)
		},
		says: "kubeadm certs renew all", // TestLifecycle runs the command for kubeadm's pods
		fix:  func(s *scene, _ provision.Finding) { s.serveUntil(365 * 24 * time.Hour) },
	}, {
		code: "kubernetes-lost", name: "by another prefix", long: true, spends: true,
		cause: func(s *scene) {
			s.startAPIServer(s.endpoints())
			s.awaitKubernetes()
			s.restartAPIServer(s.endpoints() + " --etcd-prefix=/prod")
		},
		says: "set --etcd-prefix=/registry",
		fix:  func(s *scene, _ provision.Finding) { s.restartAPIServer(s.endpoints()) },
	}, {
		code: "kubernetes-lost", name: "by a deletion", long: true, spends: true,
		cause: func(s *scene) {
			s.startAPIServer(s.endpoints())
			s.awaitKubernetes()
			s.put(0, "/registry/kept", "yes")
			s.run("muster apply") // completes the backup
			s.run("muster ctl -- del /registry/ --prefix")
			s.restartAPIServer(s.endpoints())
		},
		says: "prints the command that restores",
		fix: func(s *scene, f provision.Finding) {
			s.run(regexp.MustCompile(`muster restore .*`).FindString(s.run(f.Next)))
			s.sh("muster ctl -- get /registry/kept | grep yes")
		},
	}, {
		code: "apiserver-locked-out", long: true, spends: true,
		cause: func(s *scene) {
			const name = "apiserver-etcd-client.crt"
			s.startAPIServer(s.endpoints())
			s.redate(-time.Hour, filepath.Join(s.state, "pki", name), s.machines[0].Path("/etc/kubernetes/pki/"+name))
			s.whileStopped("true", 0, 1, 2) // open connections would go on working
		},
	}}
}

// startAPIServer adds a kube-apiserver to the inventory, and runs it until the row ends.
func (s *scene) startAPIServer(endpoints string) {
	if *kubernetes == "" {
		s.row.Skip("needs -lab.kubernetes; run make test-findings")
	}
	s.edit("$", "kubernetes: {saveKeys: false, apiservers: ["+s.address(0)+"]}\n")
	s.run("muster apply --allow-problems") // after an earlier row, Kubernetes is down until the start below
	s.sh(`cp -u "$1/kube-apiserver" "$2"`, *kubernetes, s.machines[0].Path("/usr/bin"))
	kubeapi.WriteKeys(s.t, s.machines[0].Path("/root"))
	s.row.Cleanup(func() { s.root(stopAPIServer, 0); s.sh("rm -rf pki/kubernetes") })
	s.restartAPIServer(endpoints)
}

// serveUntil restarts the kube-apiserver with a certificate that ends after some time.
func (s *scene) serveUntil(left time.Duration) {
	const key = "/var/run/kubernetes/apiserver.key"
	s.root("openssl req -x509 -key "+key+" -subj /CN=kube-apiserver -out /root/serving.crt", 0)
	s.redate(left, s.machines[0].Path("/root/serving.crt"))
	s.restartAPIServer(s.endpoints() + " --tls-cert-file=/root/serving.crt --tls-private-key-file=" + key)
}

// awaitKubernetes waits until the workstation remembers it.
func (s *scene) awaitKubernetes() {
	eventually(s.t, patience, "Kubernetes in the state file", func() error {
		_, err := s.workstation.Run(`muster status || true; grep '"uid"' lab-backups/ledger.json`)
		return err
	})
}

func (s *scene) saveKeys() {
	s.edit("saveKeys: false, ", "")
	s.run("muster apply")
}

// stopAPIServer does not wait for the end of its watches.
const stopAPIServer = "systemctl stop --no-block kube-apiserver; systemctl kill -s KILL kube-apiserver || true; " +
	"systemctl stop kube-apiserver"

func (s *scene) restartAPIServer(endpoints string) {
	flags := append(kubeapi.HostFlags(s.address(0), "/root"), "--etcd-servers="+endpoints)
	s.machines[0].Write("/etc/systemd/system/kube-apiserver.service", kubeapi.Unit("/usr/bin/kube-apiserver", flags))
	s.root("systemctl daemon-reload; "+stopAPIServer+"; systemctl start kube-apiserver", 0)
	client := kubeapi.Client(10 * time.Second)
	defer client.CloseIdleConnections()
	eventually(s.t, 3*time.Minute, "a kube-apiserver that is ready", func() error { return kubeapi.Ready(client, s.address(0)+":6443") })
}
