// Package ansible recognizes an inventory of Ansible or Kubespray, and finds its etcd hosts.
package ansible

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"regexp"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"
)

type variables map[string]string

type group struct {
	hosts, children []string
	vars            variables
}

// Inventory has the groups, and the variables of each host.
type Inventory struct {
	groups map[string]*group
	hosts  map[string]variables
}

// Read returns nil for a text that is no inventory of Ansible, in INI or in YAML.
func Read(text string) *Inventory {
	in := &Inventory{groups: map[string]*group{}, hosts: map[string]variables{}}
	var groups map[string]yamlGroup
	var root yaml.Node
	if yaml.Unmarshal([]byte(text), &root) == nil && decodesQuickly(&root) && root.Decode(&groups) == nil {
		for name, g := range groups {
			in.addYAML(name, g)
		}
	} else if !in.addINI(text) {
		return nil
	}
	if len(in.hosts) == 0 && in.groups["etcd"] == nil && in.groups["etcd_cluster"] == nil {
		return nil
	}
	return in
}

// maxKeys bounds a mapping, such as the hosts of a group.
const maxKeys = 5000

// decodesQuickly keeps mappings from the YAML library that it would take minutes for: it compares
// each key with all others, and makes an error of each equal pair.
func decodesQuickly(n *yaml.Node) bool {
	seen := map[string]bool{}
	for i, inner := range n.Content {
		if n.Kind == yaml.MappingNode && i%2 == 0 {
			if seen[inner.Value] || len(seen) == maxKeys {
				return false
			}
			seen[inner.Value] = true
		}
		if !decodesQuickly(inner) {
			return false
		}
	}
	return true
}

func (in *Inventory) group(name string) *group {
	if in.groups[name] == nil {
		in.groups[name] = &group{vars: variables{}}
	}
	return in.groups[name]
}

func (in *Inventory) addHost(g *group, name string) variables {
	g.hosts = append(g.hosts, name)
	if in.hosts[name] == nil {
		in.hosts[name] = variables{}
	}
	return in.hosts[name]
}

type yamlGroup struct {
	Hosts    map[string]map[string]any
	Children map[string]yamlGroup
	Vars     map[string]any
}

func (in *Inventory) addYAML(name string, from yamlGroup) {
	if from.Hosts == nil && from.Children == nil && from.Vars == nil {
		return
	}
	g := in.group(name)
	g.vars.add(from.Vars)
	for _, host := range slices.Sorted(maps.Keys(from.Hosts)) {
		in.addHost(g, host).add(from.Hosts[host])
	}
	for _, child := range slices.Sorted(maps.Keys(from.Children)) {
		g.children = append(g.children, child)
		in.addYAML(child, from.Children[child])
	}
}

func (v variables) add(values map[string]any) {
	for key, value := range values {
		v[key] = fmt.Sprint(value)
	}
}

var (
	section    = regexp.MustCompile(`^\[([\w-]+)(?::(children|vars))?\]$`)
	comment    = regexp.MustCompile(`(^|\s)[#;].*`)
	assignment = regexp.MustCompile(`(\w+)\s*=\s*("[^"]*"|'[^']*'|\S+)`)
)

func (in *Inventory) addINI(text string) (valid bool) {
	g, kind := in.group("all"), ""
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(comment.ReplaceAllString(line, ""))
		words, vars := strings.Fields(line), g.vars
		switch header := section.FindStringSubmatch(line); {
		case len(words) == 0:
		case header != nil:
			g, kind, valid = in.group(header[1]), header[2], true
		case kind == "vars": // the value is the rest of the line
			name, value, _ := strings.Cut(line, "=")
			vars[strings.TrimSpace(name)] = strings.Trim(value, ` "'`)
			continue
		case strings.HasSuffix(words[0], ":") || strings.Contains(words[0], "=") || slices.Contains(words, "="): // YAML or TOML
			return false
		case kind == "children":
			g.children = append(g.children, words[0])
		default:
			vars = in.addHost(g, words[0])
		}
		for _, pair := range assignment.FindAllStringSubmatch(line, -1) {
			vars[pair[1]] = strings.Trim(pair[2], `"'`)
			valid = valid || strings.HasPrefix(pair[1], "ansible_")
		}
	}
	return valid
}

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

// setting returns ansible_NAME or ansible_ssh_NAME of a host.
func (in *Inventory) setting(host, name string) string {
	return in.variable(host, "ansible_"+name, "ansible_ssh_"+name)
}

// variable returns the first of some variables that a host has, or else one of its groups.
func (in *Inventory) variable(host string, names ...string) string {
	of := func(v variables) (value string) {
		for _, name := range names {
			value = cmp.Or(value, v[name])
		}
		return value
	}
	value := of(in.hosts[host])
	for _, g := range slices.Sorted(maps.Keys(in.groups)) {
		if value == "" && g != "all" && slices.Contains(in.members(g, map[string]bool{}), host) {
			value = of(in.groups[g].vars)
		}
	}
	return cmp.Or(value, of(in.group("all").vars))
}

// literal matches a value without templates and ranges.
var literal = regexp.MustCompile(`^([\w:][\w.:-]*)?$`)

// Login is how Ansible reaches a machine. Only Address is never empty.
type Login struct{ Address, User, Port string }

// Host is one etcd host.
type Host struct {
	Login
	Name, InternalAddress, IdentityFile string
	// Bastions begins with the one next to the workstation.
	Bastions []Login
}

// EtcdHosts returns the hosts of the group etcd or etcd_cluster, or nil if only Ansible can tell.
func (in *Inventory) EtcdHosts() (hosts []Host) {
	names := in.members("etcd", map[string]bool{})
	if len(names) == 0 {
		names = in.members("etcd_cluster", map[string]bool{})
	}
	for i, name := range names {
		if slices.Index(names, name) < i {
			continue
		}
		h := Host{
			Login: in.login(name), Name: cmp.Or(in.variable(name, "etcd_member_name"), name), Bastions: in.bastions(name),
			InternalAddress: in.variable(name, "etcd_address", "ip", "bind_address"), IdentityFile: in.setting(name, "private_key_file"),
		}
		values := []string{h.Name, h.InternalAddress}
		for _, l := range append([]Login{h.Login}, h.Bastions...) {
			values = append(values, l.Address, l.User, l.Port)
		}
		if slices.ContainsFunc(values, func(v string) bool { return !literal.MatchString(v) }) || strings.Contains(h.IdentityFile, "{{") {
			return nil
		}
		hosts = append(hosts, h)
	}
	return hosts
}

func (in *Inventory) login(host string) Login {
	return Login{cmp.Or(in.setting(host, "host"), host), in.setting(host, "user"), in.setting(host, "port")}
}

var (
	proxyJump    = regexp.MustCompile(`(?:(?:^|\s)-J\s*|(?i:ProxyJump)[= ])["']?([^\s"']+)`)
	proxyCommand = regexp.MustCompile(`(?i:ProxyCommand)[= ]["']?ssh\s([^"']+)`)
)

// bastions reads the arguments for ssh, or else Kubespray's host or group bastion.
func (in *Inventory) bastions(host string) (route []Login) {
	arguments := in.setting(host, "common_args") + " " + in.setting(host, "extra_args") + " " + in.setting(host, "args")
	if match := proxyJump.FindStringSubmatch(arguments); match != nil {
		for jump := range strings.SplitSeq(match[1], ",") {
			route = append(route, parseLogin(jump))
		}
		return route
	}
	if match := proxyCommand.FindStringSubmatch(arguments); match != nil {
		return loginOfSSH(strings.Fields(match[1]))
	}
	names := in.members("bastion", map[string]bool{})
	if in.hosts["bastion"] != nil {
		names = []string{"bastion"}
	}
	if len(names) == 0 || names[0] == host {
		return nil
	}
	return []Login{in.login(names[0])}
}

func parseLogin(text string) Login {
	l := Login{Address: text}
	if user, address, found := strings.Cut(text, "@"); found {
		l.User, l.Address = user, address
	}
	if address, port, err := net.SplitHostPort(l.Address); err == nil {
		l.Address, l.Port = address, port
	}
	return l
}

// loginOfSSH finds the destination among the arguments of ssh.
func loginOfSSH(words []string) []Login {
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
	return []Login{{l.Address, cmp.Or(l.User, flags["-l"]), cmp.Or(l.Port, flags["-p"])}}
}
