package actual

import (
	_ "embed"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"muster/provision/internal/host/desired"
)

// rivalsScript lists the sockets, the units that have one at $ports, and the enabled units that start an etcd. A
// unit has the socket of its main process; sshd, cron and Docker have children of other people. It leaves out an
// etcd that an adoption has guarded.
//
//go:embed scripts/rivals.sh
var rivalsScript string

// EnabledEtcd is a unit that starts an etcd at boot.
type EnabledEtcd struct {
	Unit string
	// ClientPorts and PeerPorts are empty if its settings do not name them.
	ClientPorts, PeerPorts []string
}

func portsOf(m desired.Member) (ports []string) {
	for _, text := range []string{m.ClientURL, m.PeerURL, m.MetricsURL} {
		if u, err := url.Parse(text); err == nil && u.Port() != "" {
			ports = append(ports, u.Port())
		}
	}
	return ports
}

var portInURL = regexp.MustCompile(`://(?:\[[^]]*]|[^:,]*):(\d+)`)

// addRival takes over a line of rivalsScript.
func (f *Facts) addRival(kind, value string) {
	switch kind {
	case "socket unit":
		number, unit, _ := strings.Cut(value, " ")
		if f.SocketUnits == nil {
			f.SocketUnits = map[int]string{}
		}
		if pid, err := strconv.Atoi(number); err == nil {
			f.SocketUnits[pid] = unit
		}
	case "enabled etcd":
		f.EnabledEtcds = append(f.EnabledEtcds, EnabledEtcd{Unit: value})
	case "etcd listens":
		etcd := &f.EnabledEtcds[len(f.EnabledEtcds)-1]
		ports := &etcd.ClientPorts
		if strings.EqualFold(value[len("listen-"):len("listen-peer")], "peer") {
			ports = &etcd.PeerPorts
		}
		for _, match := range portInURL.FindAllStringSubmatch(value, -1) {
			*ports = append(*ports, match[1])
		}
	}
}
