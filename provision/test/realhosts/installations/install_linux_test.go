package installations

import (
	"fmt"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"gopkg.in/yaml.v3"

	"muster/provision/test/support/testenv/realhost"
)

// site is an installation on its hosts.
type site struct {
	*realhost.Workstation
	installation
	t     *testing.T
	hosts []*realhost.Host
}

func newSite(t *testing.T, in installation) *site {
	s := &site{Workstation: realhost.NewWorkstation(t, *programs+"/muster", *programs+"/musterd", *programs+"/musterctl"), installation: in, t: t}
	var names string
	for i := range in.members {
		h := s.NewHost(*files+"/rootfs", fmt.Sprint("node", i), 2+int(hostsMade.Add(1))%250)
		s.hosts, names = append(s.hosts, h), names+h.Address+" "+h.Name+" "+h.Name+".example.test\n"
	}
	s.createCertificates()
	for _, h := range s.hosts {
		h.Write("/etc/hosts", "127.0.0.1 localhost muster.local\n"+names)
		if in.disk != "" {
			s.Must(`mkdir -p "$1"; mount -t tmpfs -o size=3g,mode=0700 disk "$1"`, h.Path(in.disk))
		}
		s.Must(`cp "$1" "$3/usr/local/bin/etcd"; cp "$2" "$3/usr/bin/etcdctl"
rm "$3"/etc/systemd/system/*.wants/containerd.service`, *etcds+"/"+in.version+"/bin/etcd", *etcds+"/3.4/bin/etcdctl", h.Path("/"))
		s.copyCertificates(h)
		if in.style == "pod" {
			s.writePod(h)
		} else {
			s.writeUnit(h)
		}
		s.writeNeighbours(h)
		h.Boot()
		if in.urls == "separate" {
			h.Write("/etc/systemd/system/peers.service",
				"[Service]\nType=oneshot\nExecStart=ip address replace "+s.peerAddress(h)+"/24 dev eth0\n[Install]\nWantedBy=basic.target\n")
			h.Must("systemctl enable --now peers")
		}
		h.Must(fmt.Sprintf(`useradd --system etcd; dirs="%s %s %s %s"; mkdir -p -m 0700 $dirs; chown -R %s: $dirs`, path.Dir(in.ca), in.data, s.walParent(), in.disk, in.user))
	}
	t.Cleanup(func() {
		if t.Failed() {
			out, _ := s.hosts[0].Run("{ journalctl -o cat -n 12 -u musterd -u kubelet -u " + in.unit + "; tail -n 5 /var/log/pods/*/etcd/*.log; } | cut -c-400")
			t.Logf("%+v\n%s", in, out)
		}
	})
	return s
}

func (s *site) start() {
	for _, h := range s.hosts {
		if s.style == "pod" {
			h.Must("systemctl enable --now containerd; for name in pause etcd; do ctr -n k8s.io images import /opt/kubernetes/$name.tar; done; systemctl enable --now kubelet")
		} else {
			h.Must("systemctl enable --now --no-block " + s.unit)
		}
		h.Must("systemctl enable --now --no-block neighbour")
		if s.has("timer") {
			h.Must("systemctl enable --now nightly.timer")
		}
	}
}

func choose[T any](condition bool, yes, no T) T {
	if condition {
		return yes
	}
	return no
}

func (s *site) createCertificates() {
	key := choose(s.has("ecdsa"), "ec -pkeyopt ec_paramgen_curve:P-256", "rsa:2048")
	script := fmt.Sprintf(`request() { openssl req -newkey %s -nodes -keyout $1.key -subj /CN=$2 "${@:3}"; }
sign() { request $1 $2 | openssl x509 -req -days 30 -CA ca.crt -CAkey ca.key -out $1.crt -extfile <(printf '%%s\n' "$3" %s); }
request ca %s %s -days 900 -out ca.crt
sign client root basicConstraints=CA:false
`, key, choose(s.has("no-usages"), "", "extendedKeyUsage=serverAuth,clientAuth"), choose(s.has("shared-ca"), "Kubernetes", "store"), choose(s.has("old-ca"), "-out ca.csr; openssl x509 -req -in ca.csr -signkey ca.key", "-x509"))
	for _, h := range s.hosts {
		script += "sign " + h.Name + " member subjectAltName=IP:127.0.0.1,DNS:store.example.test"
		for _, named := range choose(s.has("one-certificate"), s.hosts, []*realhost.Host{h}) {
			script += ",IP:" + named.Address + ",IP:" + s.peerAddress(named) + ",DNS:" + named.Name + ".example.test"
		}
		script += "\n"
	}
	s.Must(script)
}

// walParent is where etcd creates the WAL directory, by renaming another one.
func (s *site) walParent() string { return strings.TrimSuffix(s.wal, "/wal") }

func (s *site) beside(name string) string { return path.Join(path.Dir(s.ca), name) }

func (s *site) copyCertificates(h *realhost.Host) {
	if s.tls == "none" {
		return
	}
	own := choose(s.has("one-certificate"), s.hosts[0], h).Name
	copies := map[string]string{"ca.crt": s.ca, own + ".crt": s.beside("server.crt"), own + ".key": s.beside("server.key")}
	if s.keyOn != "none" && (s.keyOn != "one" || h == s.hosts[len(s.hosts)-1]) {
		copies["ca.key"] = s.caKey
	}
	for from, to := range copies {
		s.Must(`install -D -m 0600 "$1" "$2"`, from, h.Path(to))
	}
}

func (s *site) memberName(h *realhost.Host) string {
	return strings.NewReplacer("%H", h.Name, "%m", strings.TrimSpace(s.Must(`cat "$1"`, h.Path("/etc/machine-id")))).Replace(s.name)
}

func (s *site) address(h *realhost.Host) string {
	return choose(s.urls == "loopback", "127.0.0.1", h.Address)
}

func (s *site) peerAddress(h *realhost.Host) string {
	return choose(s.urls == "separate", "10.251.0"+path.Ext(h.Address), s.address(h))
}

func (s *site) clientURL(host string) string {
	return fmt.Sprintf("%s://%s:%d", choose(s.tls == "none", "http", "https"), host, s.port)
}

func (s *site) peerURL(host string) string {
	return fmt.Sprintf("%s://%s:%d", choose(s.keepsCA() && s.tls != "clients", "https", "http"), host, s.port+1)
}

// localURL is for the clients on a host.
func (s *site) localURL() string {
	return choose(s.has("local-http"), fmt.Sprint("http://127.0.0.1:", s.port), s.clientURL("127.0.0.1"))
}

func (s *site) flags(h *realhost.Host) map[string]string {
	flags := map[string]string{"name": s.memberName(h)}
	set := func(condition bool, pairs ...string) {
		for i := 0; condition && i < len(pairs); i += 2 {
			flags[pairs[i]] = pairs[i+1]
		}
	}
	peer := func(h *realhost.Host) string {
		return s.peerURL(choose(s.urls == "names", h.Name+".example.test", s.peerAddress(h)))
	}
	var cluster []string
	for _, h := range s.hosts {
		cluster = append(cluster, s.memberName(h)+"="+peer(h))
	}
	set(!s.has("relative"), "data-dir", s.data, "wal-dir", s.wal)
	set(!s.has("defaults"), "initial-cluster", strings.Join(cluster, ","), "initial-advertise-peer-urls", peer(h),
		"listen-peer-urls", s.peerURL(s.peerAddress(h)),
		"advertise-client-urls", s.clientURL(s.address(h)), "listen-client-urls", choose(s.urls == "loopback", "", s.clientURL(h.Address)+",")+s.localURL())
	set(s.urls == "names" || s.urls == "mixed", "advertise-client-urls", s.clientURL(h.Name+".example.test"))
	set(s.urls == "everywhere", "listen-client-urls", s.clientURL("0.0.0.0"))
	for side, secure := range map[string]bool{"": s.tls != "none", "peer-": strings.HasPrefix(peer(h), "https")} {
		set(secure, side+"cert-file", s.beside("server.crt"), side+"key-file", s.beside("server.key"))
		set(secure && s.keepsCA(), side+"trusted-ca-file", s.ca, side+"client-cert-auth", fmt.Sprint(s.tls != "trust"))
	}
	set(s.has("aged"), "max-wals", "1", "snapshot-count", "20")
	for setting := range strings.FieldsSeq(s.settings) {
		set(true, strings.SplitN(setting, "=", 2)...)
	}
	return flags
}

func arguments(flags map[string]string) (words []string) {
	for _, name := range slices.Sorted(maps.Keys(flags)) {
		words = append(words, "--"+name+"="+flags[name])
	}
	return words
}

func variables(prefix string, flags map[string]string) (text string) {
	for name, value := range flags {
		text += prefix + "ETCD_" + strings.ToUpper(strings.ReplaceAll(name, "-", "_")) + "=" + value + "\n"
	}
	return text
}

func (s *site) configuration(flags map[string]string) string {
	top, client, peer := "", "client-transport-security:\n", "peer-transport-security:\n"
	for name, value := range flags {
		switch inner, ofPeer := strings.CutPrefix(name, "peer-"); {
		case name == "peer-cert-allowed-cn":
			peer += "  allowed-cn: [" + value + "]\n"
		case ofPeer:
			peer += "  " + choose(s.has("misplaced") && value == "true", name, inner) + ": " + value + "\n"
		case strings.HasSuffix(name, "-file") || name == "client-cert-auth" || name == "auto-tls":
			client += "  " + name + ": " + value + "\n"
		case name == "log-outputs" || name == "cipher-suites":
			top += name + ": [" + value + "]\n"
		default:
			top += name + ": " + choose(value == "off", "'off'", value) + "\n"
		}
	}
	return top + choose(s.tls == "none", "", client) + choose(strings.Contains(peer, "  "), peer, "")
}

func (s *site) writeUnit(h *realhost.Host) {
	flags, command, more := s.flags(h), "/usr/local/bin/etcd", ""
	switch {
	case s.style == "variables":
		flags["name"] = s.name
		more = variables("Environment=", flags)
	case strings.HasSuffix(s.style, "ml") || strings.HasSuffix(s.style, "conf"):
		h.Write(s.style, s.configuration(flags))
		command, more = command+" --config-file "+s.style, "Environment=ETCD_DATA_DIR=/ignored\n"
	case path.IsAbs(s.style):
		h.Write(s.style, variables("", flags))
		more = "EnvironmentFile=-" + s.style + "\n"
	default:
		command += " " + strings.Join(arguments(flags), " ")
	}
	if s.has("wrapper") {
		command = `/bin/sh -c "` + command + `; exit 1"`
	}
	h.Write(choose(s.has("packaged"), "/usr/lib", "/etc")+"/systemd/system/"+s.unit+".service", fmt.Sprintf(
		"[Service]\nType=notify\nNotifyAccess=all\nUser=%s\nWorkingDirectory=/srv\nRestart=always\nRestartSec=2\n%sExecStart=%s\n[Install]\nWantedBy=multi-user.target\nAlias=etcd3.service\n", s.user, more, command))
	h.Write("/etc/systemd/system/"+s.unit+".service.d/local.conf", "[Service]\n"+
		choose(s.has("tuned"), "Nice=1\nMemoryMax=1536M\n", "")+choose(s.has("sandbox"), "ProtectSystem=full\nPrivateTmp=yes\n", ""))
}

// writePod prepares a kubelet without a control plane.
func (s *site) writePod(h *realhost.Host) {
	node, err := filepath.Abs("../../support/testenv/realhost/testdata/node")
	s.check(err)
	s.Must(`cp -r "$1/." "$2"`, node, h.Path("/"))
	h.Mount(*files+"/kubernetes", "/opt/kubernetes", "ro")
	h.AddDisk("/var/lib/containerd")
	h.AddDisk("/var/lib/kubelet")
	h.Write("/etc/systemd/system/kubelet.service.d/alone.conf", "[Service]\nExecStart=\nExecStart=/opt/kubernetes/new/kubelet --config /etc/kubelet.yaml\n")
	h.Write("/etc/kubelet.yaml", `---
{apiVersion: kubelet.config.k8s.io/v1beta1, kind: KubeletConfiguration, staticPodPath: /etc/kubernetes/manifests, enableServer: false,
authentication: {webhook: {enabled: false}}, authorization: {mode: AlwaysAllow}, cgroupsPerQOS: false, enforceNodeAllocatable: [], failSwapOn: false,
localStorageCapacityIsolation: false, makeIPTablesUtilChains: false, imageGCHighThresholdPercent: 100, evictionHard: {memory.available: 0%}}`)
	type object = map[string]any
	flags := s.flags(h)
	flags["data-dir"] = choose(s.has("repaired"), "/var/lib/former", s.data)
	var mounts, volumes []object
	for inside, dir := range map[string]string{flags["data-dir"]: s.data, path.Dir(s.ca): path.Dir(s.ca), s.walParent(): s.walParent()} {
		if name := fmt.Sprint("v", len(mounts)); dir != "" {
			mounts, volumes = append(mounts, object{"name": name, "mountPath": inside}), append(volumes, object{"name": name, "hostPath": object{"path": dir}})
		}
	}
	container := object{"name": "etcd", "command": append([]string{"etcd"}, arguments(flags)...), "volumeMounts": mounts, "image": strings.TrimSpace(s.Must(`grep /etcd: "$1"`, *files+"/kubernetes/new/images"))}
	text, err := yaml.Marshal(object{
		"apiVersion": "v1", "kind": "Pod", "metadata": object{"name": "etcd", "namespace": "kube-system"},
		"spec": object{"hostNetwork": true, "containers": []object{container}, "volumes": volumes},
	})
	s.check(err)
	h.Write("/etc/kubernetes/manifests/etcd.yaml", string(text))
}

// writeNeighbours adds backup jobs, and a service that requires etcd. With a shared CA that service has
// the name and the flags of a controller manager.
func (s *site) writeNeighbours(h *realhost.Host) {
	program := "/usr/local/bin/" + choose(s.has("shared-ca"), "kube-controller-manager", "application")
	h.Write(program, "#!/bin/sh\nsleep infinity\nexit\n")
	h.Write("/etc/systemd/system/neighbour.service", fmt.Sprintf("[Unit]\n%s\n[Service]\nExecStart=%s --cluster-signing-cert-file=%s --cluster-signing-key-file=%s\n[Install]\nWantedBy=multi-user.target\n",
		choose(s.style == "pod", "", "Requires="+s.unit+".service"), program, s.ca, s.caKey))
	h.Write("/root/save", "#!/bin/sh\ncp "+s.data+"/member/snap/db /root\n")
	h.Write("/etc/systemd/system/nightly.service", "[Service]\nExecStart=/root/save\n")
	h.Write("/etc/systemd/system/nightly.timer", "[Timer]\nOnCalendar=yearly\n[Install]\nWantedBy=timers.target\n")
	h.Write("/etc/cron.d/hourly", choose(s.has("cron"), "", "# ")+"0 * * * * root etcdctl snapshot save /root/db\n")
}
