package actual

import (
	_ "embed"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"muster/provision/base/section"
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

func (p *parser) readSocketUnit(s section.Section) {
	pid, err := strconv.Atoi(s.Subject)
	if err == nil && s.Text() != "" {
		if p.SocketUnits == nil {
			p.SocketUnits = map[int]string{}
		}
		p.SocketUnits[pid] = s.Text()
	}
}

// readEnabledEtcd reads the settings with which a unit lets its etcd listen.
func (p *parser) readEnabledEtcd(s section.Section) {
	etcd := EnabledEtcd{Unit: s.Subject}
	for _, setting := range s.Lines() {
		ports := &etcd.ClientPorts
		if strings.EqualFold(setting[len("listen-"):len("listen-peer")], "peer") {
			ports = &etcd.PeerPorts
		}
		for _, match := range portInURL.FindAllStringSubmatch(setting, -1) {
			*ports = append(*ports, match[1])
		}
	}
	p.EnabledEtcds = append(p.EnabledEtcds, etcd)
}
