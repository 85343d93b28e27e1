package lab

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"testing"
	"time"

	"muster/provision"
	"muster/provision/internal/diagnosis"
	"muster/provision/test/support/testenv/realhost"
)

// reader is the workstation of a person who follows the manual. The machines share /mnt/backup.
type reader struct {
	*realhost.Workstation
	t             *testing.T
	shared        string
	machines      map[int]*realhost.Host // by the last part of the address
	beforeMistake string                 // the time for restore --at
	etcd          string                 // the server; empty for musterd
	// from and until are the accidents with which the reader begins and ends a page; empty for the whole page.
	from, until string
	onTerminal  bool // the page shows what a terminal gets
}

func newReader(t *testing.T, machines ...int) *reader {
	t.Helper()
	needHosts(t)
	w := realhost.NewWorkstation(t, *programs+"/muster", *programs+"/musterd", *programs+"/musterctl")
	// ssh takes the home directory from the account, not from HOME.
	w.Write("bin/ssh", "#!/bin/sh\n"+`exec /usr/bin/ssh -F none -i ~/.ssh/id_ed25519 -o "UserKnownHostsFile=$HOME/.ssh/known_hosts" "$@"`)
	r := &reader{Workstation: w, t: t, shared: t.TempDir(), machines: map[int]*realhost.Host{}}
	r.boot(machines...)
	return r
}

func (r *reader) boot(machines ...int) {
	for _, number := range machines {
		h := r.NewHost(*rootfs, fmt.Sprint("machine", number), number)
		h.Mount(r.shared, "/mnt/backup", "rw")
		h.Boot()
		r.machines[number] = h
	}
}

// lose destroys machines, after apply has had the leader complete the continuous backup.
func (r *reader) lose(machines ...int) {
	r.Must("muster apply --yes --allow-problems") // an earlier accident may have left one
	for _, number := range machines {
		r.machines[number].Remove()
		delete(r.machines, number)
	}
}

// awaitStatus waits until the remaining members have noticed a loss, which takes some seconds.
func (r *reader) awaitStatus(noticed func(provision.Status) bool) {
	eventually(r.t, 2*time.Minute, "a status that shows the loss", func() error {
		output := r.Must(`muster status -o json 2>/dev/null || true`)
		var status provision.Status
		if json.Unmarshal([]byte(output), &status) != nil || status.Verdict == nil || !noticed(status) {
			return errors.New(output)
		}
		return nil
	})
}

// cause brings about the accident that the marker of an example names, and provides the new machines.
func (r *reader) cause(accident string) {
	switch accident {
	case "lost-member":
		r.lose(12)
		r.boot(13)
		r.awaitStatus(func(s provision.Status) bool {
			return s.Verdict.Writes == "yes" && s.Verdict.Serving < s.Verdict.Voters
		})
	case "lost-majority":
		r.lose(11, 13)
		r.boot(14, 15)
		r.awaitStatus(func(s provision.Status) bool {
			return slices.ContainsFunc(s.Findings, func(f provision.Finding) bool { return f.Code == string(diagnosis.MajorityLost) })
		})
	case "lost-cluster":
		r.lose(slices.DeleteFunc(slices.Collect(maps.Keys(r.machines)), func(number int) bool { return number < 10 })...)
		r.boot(20, 21, 22)
	case "lost-control-plane":
		r.editInventory("muster.yaml", "kubernetes: {apiservers: [{name: cp1, address: 10.240.0.5}]}\n")
		r.Must("muster ctl -- put /registry/namespaces/kube-system x")
		r.lose(5)
	case "mistake":
		// The manual gives times in seconds, so a whole one must lie between the backup and the mistake.
		r.Must("muster apply --yes")
		moment := time.Now().Truncate(time.Second).Add(time.Second)
		r.beforeMistake = moment.UTC().Format(time.RFC3339)
		<-time.After(time.Until(moment.Add(time.Second)))
		r.Must("muster ctl -- del greeting; muster apply --yes")
	default:
		r.t.Fatalf("the manual names the unknown accident %q", accident)
	}
}

const installWithBackup = `muster init root@10.240.0.1{0,1,2}
muster apply --yes
muster ctl -- put greeting hello
muster exec controller-0 -- chown muster /mnt/backup
echo 'backup: {to: /mnt/backup}' >>muster.yaml`

const etcdCertificates = `mkdir etcd; cd etcd
new() { openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 3650 -subj "/CN=etcd-$1" -keyout "$1.key" -out "$1.crt" "${@:2}"; }
new ca -addext keyUsage=keyCertSign,digitalSignature
new member -CA ca.crt -CAkey ca.key -addext basicConstraints=CA:FALSE -addext extendedKeyUsage=serverAuth,clientAuth \
  -addext subjectAltName=IP:127.0.0.1,IP:10.240.0.11,IP:10.240.0.12,IP:10.240.0.13`

const etcdUnit = `[Service]
Type=notify
ExecStart=/usr/bin/etcd --name %[1]s --data-dir /var/lib/etcd \
  --initial-cluster machine11=https://10.240.0.11:2380,machine12=https://10.240.0.12:2380,machine13=https://10.240.0.13:2380 \
  --listen-peer-urls https://%[2]s:2380 --initial-advertise-peer-urls https://%[2]s:2380 \
  --listen-client-urls https://%[2]s:2379,https://127.0.0.1:2379 --advertise-client-urls https://%[2]s:2379 \
  --cert-file /etc/etcd/member.crt --key-file /etc/etcd/member.key --trusted-ca-file /etc/etcd/ca.crt --client-cert-auth \
  --peer-cert-file /etc/etcd/member.crt --peer-key-file /etc/etcd/member.key --peer-trusted-ca-file /etc/etcd/ca.crt --peer-client-cert-auth
`

// startEtcd installs etcd without muster on the machines 11 to 13, and waits until it serves.
func (r *reader) startEtcd() {
	etcd, err := exec.LookPath("etcd")
	if err != nil {
		r.t.Fatalf("%v; run make setup", err)
	}
	r.Must(etcdCertificates)
	for _, h := range r.machines {
		r.Must(`cp "$1" "$2/usr/bin"; cp -r etcd "$2/etc"`, etcd, h.Path("/"))
		h.Write("/etc/systemd/system/etcd.service", fmt.Sprintf(etcdUnit, h.Name, h.Address))
		h.Must("systemctl daemon-reload; systemctl start --no-block etcd")
	}
	for _, h := range r.machines {
		h.Must("systemctl start etcd")
	}
	r.Must("musterctl --endpoints https://10.240.0.11:2379 --cacert etcd/ca.crt --cert etcd/member.crt --key etcd/member.key put greeting hello")
}
