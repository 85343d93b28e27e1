package installations

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"strings"
)

// installation describes an etcd. Zero values are the most usual choice.
type installation struct {
	title   string
	version string
	members int
	// style is flags, variables, pod, a file of variables, or a configuration file that ends with ml or conf.
	style      string
	unit, user string
	name       string // of a member; %H is the name of its host
	// tls is mutual, or else none, server (no client certificates), clients (peers without TLS) or trust (no client-cert-auth).
	tls string
	// ca and caKey are the paths on a host. keyOn is all, or else one or none.
	ca, caKey, keyOn string
	data, disk, wal  string
	// urls is addresses, or else names, mixed, everywhere, loopback or separate (peers have an address of their own).
	urls string
	port int
	// settings are further ones, as NAME=VALUE with spaces between.
	settings string
	// traits are words that has finds.
	traits string
}

func (in installation) has(trait string) bool {
	return slices.Contains(strings.Fields(in.traits), trait)
}

func (in installation) keepsCA() bool { return in.tls != "none" && in.tls != "server" }

func layouts() []installation {
	const (
		kubeadm = "snapshot-count=10000 watch-progress-notify-interval=5s listen-metrics-urls=http://127.0.0.1:2381"
		spray   = "election-timeout=5000 heartbeat-interval=250 auto-compaction-retention=8 metrics=basic proxy=off"
		sample  = "snapshot-count=5000 max-wals=5 quota-backend-bytes=0 cors= discovery-fallback=proxy strict-reconfig-check=false enable-pprof=true proxy=off proxy-read-timeout=0 force-new-cluster=false"
		sprayCA = "/etc/ssl/etcd/ssl/ca.pem"
	)
	return []installation{
		{title: "kubeadm", style: "pod", settings: kubeadm},
		{title: "kubeadm-external", style: "pod", members: 3, name: "infra-%H", settings: kubeadm},
		{title: "kubespray", version: "3.6", style: "/etc/etcd.env", ca: sprayCA, settings: spray + " log-level=info"},
		{title: "kubespray-3.5", version: "3.5", members: 3, style: "/etc/etcd.env", ca: sprayCA, settings: spray + " enable-v2=true experimental-initial-corrupt-check=true"},
		{title: "etcdadm", version: "3.5", style: "/etc/etcd/etcd.env", ca: "/etc/etcd/pki/ca.crt", settings: "strict-reconfig-check=true", traits: "tuned"},
		{title: "kubekey-3", version: "3.5", style: "/etc/etcd.env", name: "etcd-%H", ca: sprayCA, settings: spray + " enable-v2=true", traits: "timer tuned"},
		{title: "kubekey-4", version: "3.6", style: "/etc/etcd.env", ca: "/etc/ssl/etcd/ssl/ca.crt", keyOn: "none", settings: spray + " enable-v2=true enable-systemd-notify=true", traits: "timer one-certificate"},
		{title: "hard-way-1.18", version: "3.4", members: 3, caKey: "/var/lib/kubernetes/ca-key.pem", traits: "shared-ca one-certificate"},
		{title: "kubeasz", version: "3.5", name: "etcd-%H.0.1", ca: "/etc/kubernetes/ssl/ca.pem", tls: "trust", settings: "max-request-bytes=10485760 quota-backend-bytes=8589934592 auto-compaction-retention=1", traits: "shared-ca local-http tuned one-certificate"},
		{title: "opsnull", version: "3.4", ca: "/etc/kubernetes/cert/ca.pem", data: "/data/k8s/etcd/data", wal: "/data/k8s/etcd/wal", disk: "/data", settings: "auto-compaction-mode=periodic max-request-bytes=33554432", traits: "shared-ca local-http aged"},
		{title: "autobase", version: "3.5", style: "/etc/etcd/environment", user: "etcd", ca: "/etc/etcd/tls/ca.crt", settings: "election-timeout=5000 heartbeat-interval=1000 initial-election-tick-advance=false tls-min-version=TLS1.2", traits: "wrapper tuned one-certificate"},
		{title: "githubixx", version: "3.5", members: 3, user: "etcd", ca: "/etc/etcd/ca-etcd.pem", settings: "logger=zap log-outputs=systemd/journal enable-v2=true discovery-srv= max-snapshots=5", traits: "sandbox"},
		{title: "andrewrothstein", version: "3.5", style: "/etc/etcd/environment", user: "etcd", name: "%H.example.test", ca: "/var/lib/etcd/main.pki/ca.pem", keyOn: "none", data: "/var/lib/etcd/main.etcd", urls: "everywhere"},
		{title: "mmumshad", version: "3.5", ca: "/etc/etcd/ca.crt", caKey: "/var/lib/kubernetes/pki/ca.key", traits: "shared-ca old-ca no-usages one-certificate"},
		{title: "pigsty", version: "3.6", style: "/etc/etcd/etcd.conf", user: "etcd", tls: "trust", ca: "/etc/etcd/ca.crt", keyOn: "none", data: "/data/etcd", settings: "log-outputs=/data/etcd/etcd.log enable-log-rotation=true auto-compaction-retention=24h quota-backend-bytes=17179869184", traits: "no-usages users"},
		{title: "hard-way", version: "3.6", name: "controller", tls: "none", urls: "loopback"},
		{title: "debian", version: "3.4", style: "variables", user: "etcd", tls: "none", urls: "loopback", data: "/var/lib/etcd/default", traits: "defaults packaged"},
		{title: "etcd-unit", style: "variables", user: "etcd", name: "%m", tls: "none", urls: "loopback", traits: "defaults"},
		{title: "etcd-sample", style: "/etc/etcd/etcd.conf.yml", name: "default", tls: "none", urls: "loopback", data: "/srv/default.etcd", settings: sample + " log-outputs=stderr self-signed-cert-validity=1", traits: "defaults relative"},
		{title: "binary-installation", version: "3.5", members: 3, style: "/etc/etcd/etcd.config.yml", ca: "/etc/kubernetes/pki/etcd/etcd-ca.pem", wal: "/var/lib/etcd/wal", settings: sample + " enable-v2=true debug=false auto-tls=true", traits: "misplaced local-http packaged one-certificate"},
	}
}

func generate(seed int) (in installation) {
	if known := layouts(); seed <= len(known) {
		in = known[seed-1]
	} else {
		in = combine(seed)
	}
	if in.style == "pod" {
		in.version, in.ca, in.user = "", "/etc/kubernetes/pki/etcd/ca.crt", ""
	}
	in.version, in.members, in.port = cmp.Or(in.version, "3.7"), cmp.Or(in.members, 1), cmp.Or(in.port, 2379)
	in.unit, in.user, in.name = cmp.Or(in.unit, "etcd"), cmp.Or(in.user, "root"), cmp.Or(in.name, "%H")
	in.ca, in.data = cmp.Or(in.ca, "/etc/etcd/ca.pem"), cmp.Or(in.data, "/var/lib/etcd")
	in.caKey = cmp.Or(in.caKey, strings.NewReplacer(".pem", "-key.pem", ".crt", ".key").Replace(in.ca))
	return in
}

// combine deals the values of each dimension like cards, so that a few seeds in a row have all of them.
func combine(seed int) installation {
	turn, dimension := seed-len(layouts())-1, 0
	pick := func(values ...string) string {
		dimension++
		return values[rand.New(rand.NewPCG(uint64(turn/len(values)), uint64(dimension))).Perm(len(values))[turn%len(values)]]
	}
	in := installation{
		title: "combined", version: pick("3.4", "3.5", "3.6", "3.7"), members: len(pick("x", "xxx")), port: 2379 + 10000*len(pick("", "", "x")),
		style: pick("flags", "variables", "/etc/default/store", "/etc/store.yaml", "pod"), unit: pick("etcd", "store", "etcd-member"), user: pick("root", "etcd"),
		name: pick("%H", "%H.example.test", "Etcd_%H"), tls: pick("mutual", "none", "server", "clients", "trust"), keyOn: pick("all", "one", "none"),
		data: pick("/var/lib/etcd", "/var/lib/etcd/main"), disk: pick("", "/var/lib/etcd"), wal: pick("", "/var/lib/fast/wal"),
		urls: pick("addresses", "names", "mixed", "everywhere"), settings: "max-txn-ops=256",
	}
	for trait := range strings.FieldsSeq("ecdsa one-certificate no-usages shared-ca users timer cron tuned wrapper sandbox hardened") {
		in.traits += pick("", "", " "+trait)
	}
	if past := pick("", " aged", " repaired"); in.members == 1 {
		in.traits += past
	}
	if v2 := pick("", " v2"); v2 != "" && in.version < "3.6" && in.style != "pod" {
		in.traits, in.settings = in.traits+v2, in.settings+" enable-v2=true"
	}
	if in.has("hardened") && !in.has("ecdsa") && in.tls != "none" {
		in.settings += " cipher-suites=TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256 peer-cert-allowed-cn=member"
	}
	return in
}
