package rootcmd

// A translation answers the words of etcdctl, kubectl, kubeadm, k0sctl and other tools.
type translation struct {
	// after is the command of muster that the words follow: "" for muster itself, or anyCommand.
	after string
	// typed are alternatives, separated by commas. Each is a flag, or one or more words.
	typed string
	// answer is the hint. typedWords in it stands for the whole line that was typed.
	answer string
}

const (
	anyCommand = "*"
	typedWords = "{words}"
)

func meant(command string) string { return "did you mean muster " + command + "?" }

func meantFlag(flag string) string { return "did you mean " + flag + "?" }

// translations are searched in order, so a longer phrase and a single command come first.
var translations = []translation{
	{"", "add, join, scale, grow, member add, member promote",
		"to add hosts, list them under controllers in the inventory and run muster apply; to remove a host, run muster remove HOST"},
	{"", "member remove, delete node, delete member, leave, rm, decommission", removeAnswer},
	{"", "delete", removeAnswer + "; to uninstall the whole cluster, run muster reset"},
	{"", "member update, edit, set, patch, configure", "edit the inventory, then run muster apply"},
	{"", "snapshot restore", meant("restore FILE")},
	{"", "snapshot status, verify", meant("backup verify")},
	{"", "snapshot list, snapshots, backups", meant("backup list")},
	{"", "snapshot, save, dump", meant("backup")},
	{"", "health, healthcheck, info, cluster-info, cluster-health, describe, show, list, ls, ps, members, nodes, " +
		"get nodes, get node, get members, get pods, get all, get cs, rollout status", meant("status")},
	{"", "member, endpoint, alarm, defrag, compaction, move-leader, get, put, del, txn, watch, lease, lock, elect, " +
		"auth, user, role, make-mirror, check perf, check datascale", "to run etcdctl on the cluster, run muster ctl -- " + typedWords},
	{"", "compact", "to compact the history up to a revision, run muster ctl -- compaction REVISION"},
	{"", "etcdctl, client", meant("ctl -- member list")},
	{"", "upgrade plan, diff, drift, preview, dry-run", meant("plan")},
	{"", "install, upgrade, update, up, deploy, create, bootstrap, start", meant("apply")},
	{"", "destroy, uninstall, down, teardown", meant("reset")},
	{"", "stop", "to stop one member, run muster exec HOST -- systemctl stop musterd"},
	{"", "restart, rollout restart", "to restart the members one at a time, run muster exec --rolling -- systemctl restart musterd"},
	{"", "reboot", "to reboot the hosts one at a time, run muster exec --rolling -- reboot"},
	{"", "drain, cordon, uncordon", "to drain and reboot the nodes one at a time, run muster exec --rolling --drain -- reboot"},
	{"", "ssh, run, shell", "to run a command on every host, run muster exec -- COMMAND"},
	{"", "migrate, import", "to test the migration of an existing etcd, run muster adopt --rehearse HOST; " +
		"to migrate between etcd and musterd, change server.binary in the inventory and run muster apply"},
	{"", "rollback, undo, rollout undo, downgrade",
		"to roll back a setting, revert the inventory and run muster apply; to find an earlier state of the data, run muster backup list"},
	{"", "check, debug, diagnose, troubleshoot, preflight, repair, fix", meant("doctor")},
	{"", "log, events, journal", meant("logs")},
	{"", "config, lint", "to check the inventory, run muster validate; for the configuration of kubeadm, run muster kubeadm config"},
	{"", "kubeconfig", "muster manages only etcd; for the certificate of an etcd client, run muster certs export DIR --client NAME"},
	{"", "metrics, alerts, dashboard", meant("monitoring DIR")},
	{"", "docs, doc, manual, explain, options", meant("--help")},
	{"", "cert, certificate, certificates, pki, check-expiration", meant("certs check")},
	{"", "renew", meant("certs renew")},
	{"", "rotate, rotate-ca", rotateAnswer},

	{"certs", "check-expiration, list, ls, status, show, info, expiry, verify", meant("certs check")},
	{"certs", "rotate", rotateAnswer},
	{"certs", "generate-csr, request", meant("certs csr")},
	{"certs", "create, generate, issue", "for the certificate of a client, run muster certs export DIR --client NAME"},
	{"certs renew", "all", meant("certs renew --all")},

	{"backup", "check, test, validate", meant("backup verify")},
	{"backup", "ls, show, status, info, get", meant("backup list")},
	{"backup", "log", meant("backup history KEY")},
	{"backup", "compare", meant("backup diff FROM TO")},
	{"backup", "create, save, now, run, snapshot", meant("backup")},
	{"backup", "help", meant("backup --help")},
	{"backup", "restore, recover", meant("restore")},

	{"kubeadm", "certs", meant("certs check")},
	{"kubeadm", "token", "for a script that creates a token and joins a node, run muster kubeadm join HOST"},
	{"kubeadm config", "print, view", meant("kubeadm config")},

	{"logs", "-f", "-f names the inventory; to follow the log, pass -F or --follow"},
	{"logs", "--tail", meantFlag("--lines")},
	{"restore", "-n", meantFlag("--namespace")},
	{"restore", "--time, --to-time", meantFlag("--at")},
	{"restore", "--dry-run",
		"restore asks before it replaces any data; to test a backup without changing the cluster, run muster backup verify"},
	{"adopt", "--dry-run", meantFlag("--rehearse")},
	{"init", "-i, --inventory", "to convert an Ansible inventory, pass --from FILE; for an SSH key, pass --identity-file FILE"},
	{"init", "--name", meantFlag("--cluster")},
	{anyCommand, "-i, -c, --inventory, --config, --filename", "pass the inventory with -f FILE"},
	{anyCommand, "--context", meantFlag("--cluster")},
	{anyCommand, "--write-out", meantFlag("--output")},
	{anyCommand, "--debug, --verbose, --trace", meantFlag("--log-level debug")},
	{anyCommand, "--auto-approve, --assume-yes, --no-confirm", meantFlag("--yes")},
	{anyCommand, "--force", "no flag skips every check; run the command without --force, and a refusal names the flag for its risk"},
	{anyCommand, "--endpoints, --cacert, --cert, --key, --kubeconfig",
		"muster reads the addresses and certificates from the inventory; select the inventory with -f FILE"},
}

const rotateAnswer = "to renew the certificates, run muster certs renew --all; to rotate the CA, run muster certs rotate-ca"

const removeAnswer = "to remove a host from the cluster, run muster remove HOST"
