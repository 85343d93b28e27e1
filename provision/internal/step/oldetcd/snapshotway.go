package oldetcd

import (
	"errors"
	"path"
	"strings"

	"muster/provision/hint"
	"muster/templates/shellword"
)

// distribution returns k3s or rke2 if the etcd is a part of one of them.
func (e *Installation) distribution() string {
	switch {
	case strings.HasPrefix(e.Process.Name, "k3s"):
		return "k3s"
	case strings.HasSuffix(e.Process.Flags["config-file"], "/server/db/etcd/config"):
		return "rke2"
	}
	return ""
}

// wayBySnapshot refuses an etcd that muster can neither stop nor start again.
func (e *Installation) wayBySnapshot() error {
	cause, save := "etcd (process "+e.Process.PID+") has no unit or static pod of its own", e.saveCommand()
	if name := e.distribution(); name != "" {
		cause = "etcd is a part of " + name
		save = `d=$(mktemp -d) && ` + name + ` etcd-snapshot save --etcd-snapshot-dir "$d" --etcd-snapshot-compress=false && mv "$d"/* /root/etcd.db`
	} else if e.Process.InEngine {
		cause = "etcd runs in a container of Docker or another engine"
	}
	return hint.Add(errors.New(cause+", so its data must move by a snapshot"),
		"stop the clients, and run `"+save+"` as root on this host; copy /root/etcd.db here, stop the old members, and run muster init with the hosts and then muster restore etcd.db")
}

// saveCommand uses the etcdctl beside etcd, in the namespaces of that process.
func (e *Installation) saveCommand() string {
	if e.Flags == nil {
		return "etcdctl --endpoints URL --cacert FILE --cert FILE --key FILE snapshot save /root/etcd.db"
	}
	endpoint, _, _ := strings.Cut(strings.NewReplacer("//0.0.0.0:", "//127.0.0.1:", "//[::]:", "//127.0.0.1:").Replace(e.Flags["listen-client-urls"]), ",")
	words := []string{"nsenter", "-t", e.Process.PID, "-m", "-n", path.Join(path.Dir(e.Process.Program), "etcdctl"), "--endpoints", endpoint}
	if strings.HasPrefix(endpoint, "https:") {
		words = append(words, "--insecure-skip-tls-verify") // the certificate need not name the local address
		if e.CA() != "" {
			side := ""
			if e.Flags["peer-cert-file"] != "" && e.PeerCA() == e.CA() { // that one is certainly a client's
				side = "peer-"
			}
			words = append(words, "--cert", e.Flags[side+"cert-file"], "--key", e.Flags[side+"key-file"])
		}
	}
	file := path.Join(e.DataDir(), "etcd.db")
	return shellword.Join(append(words, "snapshot", "save", file)...) + " && " + shellword.Join("mv", path.Join("/proc", e.Process.PID, "root", file), "/root/etcd.db")
}
