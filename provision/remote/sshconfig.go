package remote

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"

	"mvdan.cc/sh/v3/shell"

	"muster/provision/hint"
)

// maxHops limits a chain of bastions, so that a ProxyJump that names itself ends
// in an error.
const maxHops = 8

const (
	defaultUser = "root"
	defaultPort = 22
)

// defaultIdentities are the identity files of ssh if none is configured, in its
// order.
var defaultIdentities = []string{"id_rsa", "id_ecdsa", "id_ecdsa_sk", "id_ed25519", "id_ed25519_sk"}

// route returns the servers to go through, the target last.
func (d *Dialer) route(ctx context.Context, t Target) ([]hop, error) {
	route, err := d.routeWithin(ctx, t, defaultUser, maxHops)
	if err != nil {
		return nil, err
	}
	for i := range route[:len(route)-1] {
		h := &route[i]
		h.bastion = true
		for _, file := range []string{t.BastionIdentityFile, t.IdentityFile} {
			if file != "" && !h.identityGiven && !slices.Contains(h.identityFiles, file) {
				h.identityFiles, h.identityLent = append(h.identityFiles, file), true
			}
		}
	}
	return route, nil
}

func (d *Dialer) routeWithin(ctx context.Context, t Target, defaultUser string, limit int) ([]hop, error) {
	if limit == 0 {
		return nil, hint.Add(fmt.Errorf("%s: more than %d bastions in a row", t.Name, maxHops), "check ProxyJump in the SSH configuration for a loop")
	}
	last, s, err := d.hop(ctx, t, defaultUser)
	if err != nil {
		return nil, err
	}
	if t.Bastion != nil {
		before, err := d.routeWithin(ctx, *t.Bastion, defaultUser, limit-1)
		var jumps []string
		for _, h := range before {
			jumps = append(jumps, h.user+"@"+net.JoinHostPort(h.destination, strconv.Itoa(h.port)))
		}
		last.jumped, last.jumps = true, strings.Join(jumps, ",")
		return append(before, last), err
	}
	jump := s.get("proxyjump")
	if jump == "" || strings.EqualFold(jump, "none") {
		if command := s.get("proxycommand"); jump == "" && command != "" && !strings.EqualFold(command, "none") {
			last.proxyCommand = d.config.tokens(s, t.Address).percent(command)
		}
		return []hop{last}, nil
	}
	last.jumped = true
	// ssh reads the configuration of a jump host like that of any host: the user
	// is the local one if none is configured.
	jumpUser := d.config.localUser
	if jumpUser == "" {
		jumpUser = defaultUser
	}
	var route []hop
	for i, text := range strings.Split(d.config.tokens(s, t.Address).percent(jump), ",") {
		via, err := parseJump(strings.TrimSpace(text))
		if err != nil {
			return nil, hint.Add(fmt.Errorf("%s: ProxyJump %q: %w", t.Name, jump, err), "correct it in the SSH configuration")
		}
		if i == 0 {
			if route, err = d.routeWithin(ctx, via, jumpUser, limit-1); err != nil {
				return nil, err
			}
			continue
		}
		h, _, err := d.hop(ctx, via, jumpUser) // reached through the one before, whatever its own ProxyJump
		if err != nil {
			return nil, err
		}
		h.jumped = true
		route = append(route, h)
	}
	for i := range route {
		route[i].fromProxyJump = true
	}
	return append(route, last), nil
}

// parseJump reads one element of ProxyJump: [user@]host[:port] or an ssh URI.
func parseJump(text string) (Target, error) {
	text = strings.TrimPrefix(text, "ssh://")
	var t Target
	if user, address, ok := strings.CutLast(text, "@"); ok {
		t.User, text = user, address
	}
	t.Address = text
	if host, port, err := net.SplitHostPort(text); err == nil {
		if t.Port, err = parsePort(port); err != nil {
			return Target{}, err
		}
		t.Address = host
	}
	t.Address = strings.Trim(t.Address, "[]")
	if t.Address == "" {
		return Target{}, errors.New("no host")
	}
	t.Name = t.Address
	return t, nil
}

func parsePort(text string) (int, error) {
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 || n > 65535 {
		return 0, fmt.Errorf("port %q is not a number from 1 to 65535", text)
	}
	return n, nil
}

// hop reads the settings of a host. What the inventory sets takes precedence.
func (d *Dialer) hop(ctx context.Context, t Target, defaultUser string) (hop, settings, error) {
	s, err := d.config.resolve(ctx, t, defaultUser)
	if err != nil {
		return hop{}, nil, fmt.Errorf("%s: read the SSH configuration: %w", t.Name, err)
	}
	port, err := parsePort(s.get("port"))
	if err != nil {
		return hop{}, nil, hint.Add(fmt.Errorf("%s: %w", t.Name, err), "correct Port in the SSH configuration")
	}
	tokens := d.config.tokens(s, t.Address)
	h := hop{
		name: t.Name, host: s.get("hostname"), port: port, user: s.get("user"), destination: t.Address, settings: s,
		identitiesOnly: s.is("identitiesonly", "yes"),
		agent:          d.agentSocket(s.get("identityagent"), tokens),
		network:        map[string]string{"inet": "tcp4", "inet6": "tcp6"}[strings.ToLower(s.get("addressfamily"))],
		bindAddress:    s.get("bindaddress"),
		algorithms:     connectionAlgorithms(s),
		trust: trust{
			fingerprint: t.HostKey,
			userFiles:   withoutNone(s["userknownhostsfile"]),
			globalFiles: withoutNone(s["globalknownhostsfile"]),
			alias:       s.get("hostkeyalias"),
			algorithms:  hostKeyAlgorithms(s),
			checkIP:     s.is("checkhostip", "yes"),
			trustLocal:  s.is("nohostauthenticationforlocalhost", "yes"),
			hashNames:   s.is("hashknownhosts", "yes"),
		},
	}
	if h.network == "" {
		h.network = "tcp"
	}
	switch {
	case s.is("stricthostkeychecking", "no", "off", "false"):
		h.trust.policy = acceptAll
	case s.is("stricthostkeychecking", acceptNew):
		h.trust.policy = acceptNew
	}
	for _, line := range s["revokedhostkeys"] { // since OpenSSH 10.3 there can be several files
		words := strings.Split(line, " ")
		for i, word := range words {
			words[i] = tokens.file(word)
		}
		for _, file := range splitFiles(strings.Join(words, " "), tokens.home) {
			if file != "" && !strings.EqualFold(file, "none") {
				h.trust.revoked = append(h.trust.revoked, file)
			}
		}
	}
	if command := s.get("knownhostscommand"); command != "" && !strings.EqualFold(command, "none") {
		words, err := shell.Fields(command, os.Getenv)
		if err != nil {
			return hop{}, nil, hint.Add(fmt.Errorf("KnownHostsCommand: %w", err), "correct it, or move the command into a script")
		}
		for _, word := range words {
			h.trust.command = append(h.trust.command, tokens.percent(word))
		}
	}
	if t.IdentityFile != "" {
		h.identityFiles, h.identityGiven = []string{t.IdentityFile}, true // a path without tokens
	} else {
		for _, file := range withoutNone(s["identityfile"]) {
			h.identityFiles = append(h.identityFiles, tokens.file(file))
		}
	}
	for _, file := range withoutNone(s["certificatefile"]) {
		h.certificateFiles = append(h.certificateFiles, tokens.file(file))
	}
	return h, s, nil
}

func withoutNone(files []string) []string {
	return slices.DeleteFunc(slices.Clone(files), func(file string) bool { return file == "" || strings.EqualFold(file, "none") })
}

// agentSocket returns the socket for a value of IdentityAgent. An agent that the
// caller has chosen takes precedence.
func (d *Dialer) agentSocket(value string, tokens tokens) string {
	name, isVariable := strings.CutPrefix(value, "$")
	switch {
	case d.opts.AgentSocket == "none" || d.opts.AgentSocket == "" && strings.EqualFold(value, "none"):
		return ""
	case d.opts.AgentSocket != "":
		return d.opts.AgentSocket
	case value == "" || value == "SSH_AUTH_SOCK":
		return os.Getenv("SSH_AUTH_SOCK")
	case isVariable && !strings.HasPrefix(name, "{"):
		return os.Getenv(name)
	}
	return tokens.file(value)
}

// tokens are the values of the tokens in ssh_config(5).
type tokens struct {
	home   string
	values *strings.Replacer
}

func (c clientConfig) tokens(s settings, alias string) tokens {
	local, _ := os.Hostname() // %l is hardly used
	short, _, _ := strings.Cut(local, ".")
	key := s.get("hostkeyalias")
	if key == "" {
		key = alias
	}
	return tokens{home: c.home, values: strings.NewReplacer(
		"%%", "%", "%d", c.home, "%h", s.get("hostname"), "%i", strconv.Itoa(os.Getuid()), "%j", s.get("proxyjump"), "%k", key,
		"%L", short, "%l", local, "%n", alias, "%p", s.get("port"), "%r", s.get("user"), "%u", c.localUser,
	)}
}

func (t tokens) percent(text string) string { return t.values.Replace(text) }

// file expands the name of a file: ~, tokens and ${VARIABLE}.
func (t tokens) file(name string) string {
	name = expandTilde(name, t.home)
	var expanded strings.Builder
	for {
		before, rest, found := strings.Cut(name, "${")
		variable, after, closed := strings.Cut(rest, "}")
		if !found || !closed {
			expanded.WriteString(t.percent(name))
			return expanded.String()
		}
		expanded.WriteString(t.percent(before) + os.Getenv(variable))
		name = after
	}
}
