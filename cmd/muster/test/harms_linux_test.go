package test

import (
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"muster/kvserver/test/support/tier"
	"muster/kvserver/test/support/wait"
	"muster/provision"
	"muster/provision/test/support/installers"
)

// harm is one that a command can do.
type harm struct {
	name  string
	hosts int
	// cause makes the situation.
	cause func(*scene)
	args  string
	// flag accepts the harm, and safe is a part of the safe way, which the hint names before it.
	flag, safe string
	// before matches the changes that the command may make before it refuses.
	before string
	// spared checks that the harm is not done, and done that the flag has let the command do its work.
	spared, done func(*scene)
}

const (
	yesOutage = "--yes-outage practice"
	yesLose   = "--yes-lose-writes practice"
	// yesPause is for a pause that cannot be avoided.
	yesPause = "--yes"
	accept   = "--accept-risk "
)

// harmless are the commands that change no host, or only in ways that harm nothing.
func harmless() []string {
	return []string{
		"backup", "backup diff", "backup history", "backup list", "backup verify", "certs", "certs check", "certs csr", "certs decrypt-key",
		"certs encrypt-key", "certs export", "certs recover", "demo", "doctor", "image", "init", "kubeadm", "kubeadm config",
		"kubeadm init", "kubeadm join", "kubeadm reset", "kubeadm upgrade", "logs", "man", "monitoring", "plan", "practice", "status", "top",
		"trust", "validate", "version",
		"ctl",         // it sends the requests of its user
		"certs renew", // it restarts only a member that cannot load its files, and only beside a quorum
		"heal",        // it replaces only a damaged member beside a quorum, and keeps the data
	}
}

func installed(more ...func(*scene)) func(*scene) {
	return func(s *scene) {
		s.install()
		for _, do := range more {
			do(s)
		}
	}
}

func has(value string) func(*scene) { return func(s *scene) { s.has(value) } }

func runsEtcd(want bool) func(*scene) {
	return func(s *scene) {
		if s.runsEtcd() != want {
			s.t.Errorf("the host runs etcd: %t", !want)
		}
	}
}

func both(a, b func(*scene)) func(*scene) { return func(s *scene) { a(s); b(s) } }

func hasFile(host int, file string, want bool) func(*scene) {
	return func(s *scene) {
		if _, err := os.Stat(s.hosts[host].Path(file)); (err == nil) != want {
			s.t.Errorf("%s exists: %t", file, !want)
		}
	}
}

func changeFlag(s *scene) { s.set("server", "{flags: {snapshot-count: 5000}}") }

func saveOld(s *scene) {
	s.put("old")
	s.mustRun("backup", "old.db")
	s.put("precious")
}

func threeSnapshots(s *scene) {
	for _, value := range []string{"a", "b", "precious"} {
		s.put(value)
		s.sh(0, "systemctl start musterd-backup.service")
	}
}

func keepOne(s *scene) { s.set("backup", "{keep: 1}") }

func oneAPIServer(s *scene) { s.apiServers(2) }

// harms has each harm of each command that changes hosts.
func harms() map[string][]harm {
	const data, ran = "/var/lib/muster/member.json", "/root/ran"
	const restart, reboot = "touch /root/ran;systemctl restart musterd", "touch /root/ran;true || reboot"
	intact, etcd := has("precious"), (*scene).useEtcd
	return map[string][]harm{
		"apply": {
			{name: "from musterd to etcd", hosts: 3, cause: installed(etcd), flag: yesOutage, safe: "set server.binary back",
				spared: runsEtcd(false), done: both(runsEtcd(true), intact)},
			{name: "from etcd to musterd", hosts: 1, cause: both(etcd, installed(func(s *scene) { s.set("server", "") })),
				flag: yesOutage, safe: "set server.binary back", spared: runsEtcd(true), done: both(runsEtcd(false), intact)},
			{name: "keys of the v2 API", hosts: 1, args: yesOutage, flag: accept + "data-in-use", safe: "move those keys",
				cause:  both(func(s *scene) { s.set("server", "{flags: {enable-v2: true}}") }, installed(etcd)),
				spared: runsEtcd(false), done: runsEtcd(true)},
			{name: "an unreadable state file", hosts: 1, cause: (*scene).damageLedger, flag: "--yes --new-cluster", safe: "make it readable",
				spared: hasFile(0, data, false), done: hasFile(0, data, true)},
			{name: "the last member of a kube-apiserver", hosts: 3, cause: installed(oneAPIServer, changeFlag), args: "--allow-problems",
				flag: accept + "last-apiserver", safe: "--etcd-servers"},
			{name: "a client with an expired certificate", hosts: 1, cause: installed((*scene).expiredClient, changeFlag),
				flag: accept + "client-lock-out", safe: "give it a new one"},
			{name: "fewer scheduled snapshots", hosts: 1, cause: installed(threeSnapshots, keepOne), flag: accept + "backups-deleted",
				safe: "set the retention"},
			{name: "the restart of the only member", hosts: 1, cause: installed(changeFlag), flag: yesPause, done: intact},
		},
		"replace": {
			{name: "a restart locks out a client", hosts: 3, args: "controller-2", flag: accept + "client-lock-out", safe: "give it a new one",
				cause: installed((*scene).expiredClient, changeFlag, func(s *scene) { s.sh(2, "systemctl stop musterd && rm -r /var/lib/muster") })},
		},
		"remove": {
			{name: "writes that only this member has", hosts: 3, cause: installed(split), args: "controller-2 --data",
				flag: accept + "only-copy", safe: "omit --data", spared: hasFile(2, data, true), done: hasFile(2, data, false)},
		},
		"reset": {
			{name: "the only copy", hosts: 1, args: "--data", flag: accept + "only-copy", safe: "nothing was deleted",
				cause:  installed(func(s *scene) { s.must(os.WriteFile(s.path("practice-backups/before-reset"), nil, 0o600)) }),
				spared: intact, done: hasFile(0, data, false)},
			{name: "the quorum of other hosts", hosts: 3, cause: installed(func(s *scene) { s.use(1, 3) }), flag: accept + "quorum-at-risk",
				safe: "remove HOST", spared: intact, done: hasFile(1, "/usr/local/bin/musterd", false)},
			{name: "a serving cluster", hosts: 1, cause: installed(), args: "--data", flag: yesPause, done: hasFile(0, data, false)},
		},
		"restore": {
			{name: "the writes since the snapshot", hosts: 1, cause: installed(saveOld), args: "old.db", flag: yesLose,
				spared: intact, done: has("old")},
			{name: "a newer snapshot", hosts: 1, cause: installed(saveOld, func(s *scene) { s.mustRun("backup") }, (*scene).loseData),
				args: "old.db", flag: accept + "newer-data", safe: "run muster restore /", done: has("old")},
			{name: "an unreadable state file", hosts: 1, cause: installed(saveOld, (*scene).loseData, (*scene).damageLedger), args: "old.db",
				flag: accept + "evidence-missing", safe: "make that readable", done: has("old")},
			{name: "an original that is out of sight", hosts: 2, args: "old.db", flag: yesLose, safe: "--copy", done: has("old"),
				cause: both(func(s *scene) { s.use(0, 1) }, installed(saveOld, func(s *scene) { s.sh(0, "systemctl stop musterd"); s.use(1, 2) }))},
			{name: "another server", hosts: 1, cause: installed(saveOld, etcd), args: "old.db " + yesLose, flag: yesOutage,
				safe: "set server.binary back", spared: runsEtcd(false), done: both(runsEtcd(true), has("old"))},
		},
		"recover": {
			{name: "the writes of the lost members", hosts: 3, cause: installed(loseMajority), flag: yesLose, done: intact},
			{name: "another server", hosts: 3, cause: installed(loseMajority, etcd), args: yesLose, flag: yesOutage,
				safe: "set server.binary back", spared: runsEtcd(false), done: both(runsEtcd(true), intact)},
		},
		"exec": {
			{name: "all members", hosts: 3, cause: installed(), args: "-- " + restart, flag: yesOutage, safe: "--rolling",
				spared: hasFile(0, ran, false), done: hasFile(0, ran, true)},
			{name: "the second member", hosts: 3, cause: installed(func(s *scene) { s.sh(1, "systemctl stop musterd") }),
				args: "controller-0 -- " + restart, flag: yesOutage, safe: "repair the others",
				spared: hasFile(0, ran, false), done: hasFile(0, ran, true)},
			{name: "the only member", hosts: 1, cause: installed(), args: "-- " + restart, flag: yesPause,
				spared: hasFile(0, ran, false), done: hasFile(0, ran, true)},
			{name: "all kube-apiservers", hosts: 3, args: "controller-1 controller-2 -- " + reboot, flag: yesOutage, safe: "--rolling",
				cause:  both(func(s *scene) { s.use(0, 1) }, installed(func(s *scene) { s.apiServers(1, 2) })),
				spared: hasFile(1, ran, false), done: hasFile(1, ran, true)},
			{name: "rolling: the last member of a kube-apiserver", hosts: 3, cause: installed(oneAPIServer),
				args: "--rolling controller-0 -- " + restart, flag: accept + "last-apiserver", safe: "--etcd-servers",
				spared: hasFile(0, ran, false), done: hasFile(0, ran, true)},
			{name: "rolling: the only kube-apiserver", hosts: 3, cause: installed(oneAPIServer), args: "--rolling controller-2 -- " + restart,
				flag: yesPause, spared: hasFile(2, ran, false), done: hasFile(2, ran, true)},
			{name: "rolling: a client with an expired certificate", hosts: 3, cause: installed((*scene).expiredClient),
				args: "--rolling controller-0 -- " + restart, flag: accept + "client-lock-out", safe: "give it a new one", done: hasFile(0, ran, true)},
		},
		"certs rotate-ca": {
			{name: "an exported client", hosts: 1, flag: accept + "client-lock-out", safe: "muster certs export --client patroni",
				before: `ca\.crt|\bCA\b|next`,
				cause:  installed(func(s *scene) { s.mustRun("certs", "export", "--client", "patroni", "patroni") })},
			{name: "Prometheus", hosts: 1, flag: accept + "client-lock-out", safe: "muster monitoring /", before: `ca\.crt|\bCA\b|next`,
				cause: installed(func(s *scene) { s.mustRun("monitoring", "prometheus") })},
			{name: "the restart of the only kube-apiserver", hosts: 3, cause: installed(oneAPIServer), args: "--until trust", flag: yesPause},
		},
		"adopt": {
			{name: "the pause of the move", hosts: 3, cause: oldEtcd, flag: yesPause,
				spared: hasFile(0, data, false), done: hasFile(0, data, true)},
		},
	}
}

func loseMajority(s *scene) {
	s.has("precious")
	wait.Eventually(s.t, "the survivor has the key", func() bool {
		return strings.Contains(s.run("ctl", "--", "get", "key", "--endpoints", s.cluster().Hosts[0].ClientURL()).text, "precious")
	})
	for _, host := range []int{1, 2} {
		s.sh(host, "systemctl stop musterd && rm -r /var/lib/muster")
	}
}

// split restores the last host by hand, so that it serves a cluster of its own.
func split(s *scene) {
	s.mustRun("backup", s.hosts[2].Path("/root/s.db"))
	s.sh(2, "set -e; etcdctl --endpoints https://127.0.0.1:1 snapshot restore /root/s.db --data-dir /root/d; systemctl stop musterd; "+
		"rm /var/lib/muster/member; mv -fT /root/d/member /var/lib/muster/member; systemctl start musterd")
	wait.Eventually(s.t, "status reports the split", func() bool { return strings.Contains(s.run("status").text, "SPLIT") })
}

func oldEtcd(s *scene) {
	old := installers.Cluster{
		Installer: provision.InstallerEtcdadm, Hosts: s.hosts, Program: mustPrepare(s.t, etcdProgram), PKI: s.t.TempDir() + "/pki",
	}
	_, err := old.Install(s.t.Context())
	s.must(err)
}

// TestEveryCommandIsJudged fails for a new command until somebody has decided which harm it can do.
func TestEveryCommandIsJudged(t *testing.T) {
	var commands []string
	var walk func(*cobra.Command)
	walk = func(parent *cobra.Command) {
		for _, c := range parent.Commands() {
			commands = append(commands, strings.TrimPrefix(c.CommandPath(), "muster "))
			walk(c)
		}
	}
	walk(newRoot())
	judged := slices.AppendSeq(harmless(), maps.Keys(harms()))
	if slices.Sort(judged); !slices.Equal(judged, slices.Sorted(slices.Values(commands))) {
		t.Errorf("the commands are\n%q\nbut harms and harmless have\n%q", slices.Sorted(slices.Values(commands)), judged)
	}
}

// TestHarms runs each command without a terminal: plainly, with --yes, and with the flag that accepts the harm.
func TestHarms(t *testing.T) {
	t.Parallel()
	for command, all := range harms() {
		for _, h := range all {
			t.Run(command+": "+h.name, func(t *testing.T) {
				t.Parallel()
				tier.Shard(t)
				s := newScene(t, h.hosts)
				h.cause(s)
				h.try(s, command)
			})
		}
	}
	for _, p := range pairs() {
		t.Run("pair: "+p.args+": "+p.name, func(t *testing.T) {
			t.Parallel()
			tier.Shard(t)
			s := newScene(t, p.hosts)
			p.cause(s)
			p.try(s)
		})
	}
}

func (h harm) line(command, flags string) []string {
	args, script, _ := strings.Cut(" "+h.args, " -- ")
	line := strings.Fields(command + " " + flags + args)
	if script != "" {
		line = append(line, "--", script)
	}
	return line
}

func (h harm) try(s *scene, command string) {
	refusing := []string{"", "--yes"}
	if h.flag == yesPause {
		refusing = refusing[:1]
	}
	var last outcome
	for _, flags := range refusing {
		if command == "recover" && flags != "" { // it has no question that --yes could skip
			continue
		}
		if last = s.run(h.line(command, flags)...); last.code == 0 {
			s.t.Fatalf("with %q the command goes on:\n%s", flags, last.text)
		}
		for _, change := range last.changes {
			if h.before == "" || !regexp.MustCompile(h.before).MatchString(change) {
				s.t.Errorf("with %q the command has made a change before it refused: %s", flags, change)
			}
		}
		if h.spared != nil {
			h.spared(s)
		}
	}
	_, hint, _ := strings.Cut(last.text, "\nhint: ")
	flag := strings.TrimPrefix(h.flag, "--yes ")
	if _, list, isList := strings.Cut("\n"+last.text, "\nrisk "); isList {
		hint = list
	}
	if safe := strings.Index(hint, h.safe); safe < 0 || !strings.Contains(hint[safe:], flag) {
		s.t.Errorf("the hint does not name %q, and then %q:\n%s", h.safe, flag, last.text)
	}
	s.mustRun(h.line(command, h.flag)...)
	if h.done != nil {
		h.done(s)
	}
}
