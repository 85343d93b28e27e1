// Package ansible recognizes an inventory of Ansible or Kubespray, and finds its etcd hosts.
package ansible

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"gopkg.in/yaml.v3"

	"muster/provision/hint"
)

type variables map[string]string

type group struct {
	name            string
	hosts, children []string
	parents         []*group
	vars            variables
}

type host struct {
	groups []*group
	vars   variables
}

// Inventory has the groups, and the variables of each host.
type Inventory struct {
	groups map[string]*group
	hosts  map[string]*host
	// spent counts the work, which aliases and ranges could multiply.
	spent   int
	invalid bool
}

func (in *Inventory) spend(work int) bool {
	const limit = 1 << 21
	in.spent += work
	return in.spent <= limit
}

// Read returns nil for a text that is no inventory of Ansible, in INI or in YAML. Its time is linear in the size of the text.
func Read(text string) *Inventory {
	in := &Inventory{groups: map[string]*group{}, hosts: map[string]*host{}}
	var root yaml.Node
	if yaml.Unmarshal([]byte(text), &root) == nil && len(root.Content) == 1 && root.Content[0].Kind == yaml.MappingNode {
		for _, g := range in.entries(root.Content[0], 0) {
			in.addYAML(g.key, g.value, 0)
		}
	} else if !in.addINI(text) {
		return nil
	}
	if in.invalid || len(in.hosts) == 0 && in.groups["etcd"] == nil && in.groups["etcd_cluster"] == nil {
		return nil
	}
	return in
}

func (in *Inventory) group(name string) *group {
	if in.groups[name] == nil {
		in.groups[name] = &group{name: name, vars: variables{}}
	}
	return in.groups[name]
}

func (in *Inventory) addChild(parent *group, name string) {
	child := in.group(name)
	parent.children, child.parents = append(parent.children, name), append(child.parents, parent)
}

// addHosts adds the hosts of a pattern such as node1, node1:2222 or node[01:03].
func (in *Inventory) addHosts(g *group, pattern string, vars variables) {
	if match := withPort.FindStringSubmatch(pattern); match != nil {
		pattern, vars["ansible_port"] = match[1]+match[2], cmp.Or(vars["ansible_port"], match[3])
	}
	for _, name := range in.expand(pattern, 1+len(vars)) {
		if in.hosts[name] == nil {
			in.hosts[name] = &host{vars: variables{}}
		}
		h := in.hosts[name]
		g.hosts, h.groups = append(g.hosts, name), append(h.groups, g)
		maps.Copy(h.vars, vars)
	}
}

var (
	withPort    = regexp.MustCompile(`^(?:\[([0-9a-fA-F]*:[0-9a-fA-F:]*:[0-9a-fA-F]*)\]|((?:[\w.-]|\[\w+:\w+\])+)):(\d+)$`)
	numberRange = regexp.MustCompile(`^([\w.-]*)\[(\d{1,4}):(\d{1,4})\]([\w.-]*)$`)
)

// expand resolves one range of numbers, at a cost for each host. Any other pattern stays, and EtcdHosts refuses it.
func (in *Inventory) expand(pattern string, cost int) (names []string) {
	match := numberRange.FindStringSubmatch(pattern)
	if match == nil {
		return []string{pattern}
	}
	first, _ := strconv.Atoi(match[2]) // both are digits
	last, _ := strconv.Atoi(match[3])
	if first > last || !in.spend((last-first+1)*(cost+len(pattern))) {
		return []string{pattern}
	}
	for n := first; n <= last; n++ {
		names = append(names, fmt.Sprintf("%s%0*d%s", match[1], len(match[2]), n, match[4]))
	}
	return names
}

var (
	section    = regexp.MustCompile(`^\[([\w.-]+)(?::(children|vars))?\]$`)
	comment    = regexp.MustCompile(`(^|\s)[#;].*`)
	assignment = regexp.MustCompile(`(\w+)\s*=\s*("[^"]*"|'[^']*'|\S+)`)
)

func (in *Inventory) addINI(text string) (valid bool) {
	g, kind := in.group("all"), ""
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(comment.ReplaceAllString(line, ""))
		words, vars := strings.Fields(line), variables{}
		for _, pair := range assignment.FindAllStringSubmatch(line, -1) {
			vars[pair[1]] = unquoted(pair[2])
			valid = valid || strings.HasPrefix(pair[1], "ansible_")
		}
		switch header := section.FindStringSubmatch(line); {
		case len(words) == 0:
		case header != nil:
			g, kind, valid = in.group(header[1]), header[2], true
		case kind == "vars": // the value is the rest of the line
			name, value, _ := strings.Cut(line, "=")
			g.vars[strings.TrimSpace(name)] = unquoted(value)
		case strings.HasSuffix(words[0], ":") || strings.Contains(words[0], "=") || slices.Contains(words, "="): // YAML or TOML
			return false
		case kind == "children":
			in.addChild(g, words[0])
		default:
			in.addHosts(g, words[0], vars)
		}
	}
	return valid
}

func unquoted(value string) string { return strings.Trim(value, " \t\"'") }

// members returns the hosts of a group and of its children.
func (in *Inventory) members(name string, visited map[string]bool) (hosts []string) {
	g := in.groups[name]
	if g == nil || visited[name] {
		return nil
	}
	visited[name] = true
	hosts = slices.Clone(g.hosts)
	for _, child := range g.children {
		hosts = append(hosts, in.members(child, visited)...)
	}
	return hosts
}

// variablesOf merges as Ansible does: a child overrides its parent, of two groups at one level the later name
// wins, and the host overrides all groups.
func (in *Inventory) variablesOf(name string) variables {
	levels := map[*group]int{}
	var level func(*group) int
	level = func(g *group) int {
		if _, known := levels[g]; !known && g.name != "all" {
			levels[g] = 1
			for _, parent := range g.parents {
				levels[g] = max(levels[g], level(parent)+1)
			}
		}
		return levels[g]
	}
	for _, g := range in.hosts[name].groups {
		level(g)
	}
	merged := maps.Clone(in.group("all").vars)
	byLevel := func(a, b *group) int { return cmp.Or(levels[a]-levels[b], strings.Compare(a.name, b.name)) }
	for _, g := range slices.SortedFunc(maps.Keys(levels), byLevel) {
		maps.Copy(merged, g.vars)
	}
	maps.Copy(merged, in.hosts[name].vars)
	return merged
}

// setting returns ansible_ssh_NAME or ansible_NAME, in the order of Ansible's SSH plugin.
func (v variables) setting(name string) string {
	return cmp.Or(v["ansible_ssh_"+name], v["ansible_"+name])
}

// login is a Login as the file writes it.
type login struct{ address, user, port, identityFile string }

func (v variables) login(host string) login {
	return login{cmp.Or(v.setting("host"), host), v.setting("user"), v.setting("port"), v.setting("private_key_file")}
}

// Login is how Ansible reaches a machine. Only Address is never empty.
type Login struct {
	Address, User, IdentityFile string
	Port                        int
}

// Host is one etcd host.
type Host struct {
	Login
	Name, InternalAddress string
	// Bastions begins with the one next to the workstation.
	Bastions []Login
}

// EtcdHosts returns the hosts of the group etcd or etcd_cluster.
func (in *Inventory) EtcdHosts() (hosts []Host, err error) {
	names := in.members("etcd", map[string]bool{})
	if len(names) == 0 {
		names = in.members("etcd_cluster", map[string]bool{})
	}
	if len(names) == 0 {
		return nil, hint.Add(errors.New("no host is in the group etcd or etcd_cluster"), "add that group, or pass the hosts as arguments")
	}
	seen, bastion := map[string]bool{}, in.bastionHost()
	for _, name := range names {
		if seen[name] {
			continue
		}
		seen[name] = true
		h, err := in.etcdHost(name, bastion)
		if err != nil {
			return nil, hint.Add(fmt.Errorf("host %s: %w", name, err), "write the plain value in a copy of the file, or pass the hosts as arguments")
		}
		hosts = append(hosts, h)
	}
	return hosts, nil
}

func (in *Inventory) etcdHost(name, bastion string) (Host, error) {
	v := in.variablesOf(name)
	h := Host{Name: cmp.Or(v["etcd_member_name"], name), InternalAddress: cmp.Or(v["etcd_address"], v["ip"], v["bind_address"])}
	arguments := v.setting("common_args") + " " + v.setting("extra_args") + " " + v.setting("args")
	route := bastionsIn(arguments)
	if route == nil && bastion != "" && bastion != name {
		route = []login{in.variablesOf(bastion).login(bastion)}
	}
	if err := checkLiteral(h.Name, h.InternalAddress); err != nil {
		return h, err
	}
	var logins []Login
	for _, l := range append(route, v.login(name)) {
		if err := checkLiteral(l.address, l.user, l.port, l.identityFile); err != nil {
			return h, err
		}
		port, err := strconv.ParseUint(cmp.Or(l.port, "0"), 10, 16)
		if err != nil {
			return h, fmt.Errorf("the port %q is not a number from 1 to 65535", l.port)
		}
		logins = append(logins, Login{l.address, l.user, l.identityFile, int(port)})
	}
	h.Bastions, h.Login = logins[:len(route)], logins[len(route)]
	return h, nil
}

// checkLiteral refuses templates, encrypted values, and the ranges that expand has left.
func checkLiteral(values ...string) error {
	for _, value := range values {
		if strings.ContainsAny(value, "{[$") {
			return fmt.Errorf("only Ansible can resolve %.60q", value)
		}
	}
	return nil
}

// bastionHost returns Kubespray's host bastion, or the first host of its group bastion.
func (in *Inventory) bastionHost() string {
	if in.hosts["bastion"] != nil {
		return "bastion"
	}
	if names := in.members("bastion", map[string]bool{}); len(names) > 0 {
		return names[0]
	}
	return ""
}

var (
	proxyJump    = regexp.MustCompile(`(?:(?:^|\s)-J\s*|(?i:ProxyJump)[= ])["']?([^\s"']+)`)
	proxyCommand = regexp.MustCompile(`(?i:ProxyCommand)[= ]["']?ssh\s([^"']+)`)
)

// bastionsIn reads the arguments for ssh.
func bastionsIn(arguments string) (route []login) {
	if match := proxyJump.FindStringSubmatch(arguments); match != nil {
		for jump := range strings.SplitSeq(match[1], ",") {
			route = append(route, parseLogin(jump))
		}
		return route
	}
	if match := proxyCommand.FindStringSubmatch(arguments); match != nil {
		return loginOfSSH(strings.Fields(match[1]))
	}
	return nil
}

func parseLogin(text string) login {
	l := login{address: text}
	if user, address, found := strings.CutLast(text, "@"); found {
		l.user, l.address = user, address
	}
	if address, port, err := net.SplitHostPort(l.address); err == nil {
		l.address, l.port = address, port
	}
	return l
}

// loginOfSSH finds the destination among the arguments of ssh.
func loginOfSSH(words []string) []login {
	flags, destination := map[string]string{}, ""
	for i := 0; i < len(words); i++ {
		switch word := words[i]; {
		case slices.Contains([]string{"-W", "-p", "-l", "-i", "-o", "-F", "-qW"}, word) && i+1 < len(words):
			i++
			flags[word] = words[i]
		case !strings.HasPrefix(word, "-"):
			destination = cmp.Or(destination, word)
		}
	}
	if destination == "" {
		return nil
	}
	l := parseLogin(destination)
	return []login{{l.address, cmp.Or(l.user, flags["-l"]), cmp.Or(l.port, flags["-p"]), flags["-i"]}}
}
