package remote

import (
	"context"
	"net"
	"strconv"
	"strings"

	"golang.org/x/crypto/ssh"
)

// Target says where the SSH server of one host is and how to log in. Empty fields
// come from the SSH configuration of the workstation. Without a value there, the
// port is 22 and the user is root.
type Target struct {
	// Name is what messages call the host.
	Name string
	// Address is an IP, a DNS name or an alias from ssh_config.
	Address string
	Port    int
	User    string
	// IdentityFile, when set, is the only private key file that is offered. The
	// keys of the agent are offered after it, unless IdentitiesOnly is set.
	IdentityFile string
	// HostKey pins the host's key by its fingerprint, as ssh-keygen -l
	// prints it ("SHA256:..."). It takes precedence over known_hosts.
	HostKey string
	// Bastion is the machine to connect through. Without it, ProxyJump and
	// ProxyCommand of the SSH configuration decide.
	Bastion *Target
	// BastionIdentityFile and IdentityFile are offered last to each bastion without an IdentityFile of its own.
	BastionIdentityFile string
}

// hop is one SSH server on the way to a target, with all its settings.
type hop struct {
	name  string
	host  string // to dial
	port  int
	user  string
	trust trust

	destination string // what ssh is given
	settings    settings
	// jumps has the bastions for ssh -J, if the inventory names them.
	jumps          string
	startsNoMaster bool

	identityFiles    []string
	identityGiven    bool // by the inventory
	identityLent     bool // the last files are those of the host behind this bastion
	certificateFiles []string
	identitiesOnly   bool
	agent            string // its socket; empty for none

	bastion       bool   // other hops are reached through it
	fromProxyJump bool   // a bastion that the inventory does not name
	jumped        bool   // reached through another hop
	proxyCommand  string // empty for none
	network       string // "tcp", "tcp4" or "tcp6"
	bindAddress   string
	algorithms    ssh.Config

	// tunnel, unless it is nil, replaces every other way to the server.
	tunnel   func(context.Context) (net.Conn, error)
	patience *patience // nil for none
}

func (h hop) address() string { return net.JoinHostPort(h.host, strconv.Itoa(h.port)) }

// title is the name of the hop in messages: name and address, once when they are
// the same.
func (h hop) title() string {
	if h.name == h.host || h.name == "" {
		return h.address()
	}
	return h.name + " (" + h.address() + ")"
}

// key is the same for hops that can share a connection.
func (h hop) key() string {
	return strings.Join([]string{h.user + "@" + h.address(), h.trust.fingerprint, h.proxyCommand}, " ")
}

func routeKey(route []hop) string {
	var key strings.Builder
	for _, h := range route {
		key.WriteString("|" + h.key())
	}
	return key.String()
}

// controlPath is where the user may have a master; empty for nowhere.
func (h hop) controlPath() string { return h.settings.get("controlpath") }

func (h hop) passesDescriptor() bool {
	return h.proxyCommand != "" && h.settings.is("proxyusefdpass", "yes")
}
