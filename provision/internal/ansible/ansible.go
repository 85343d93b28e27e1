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
	text = strings.TrimPrefix(text, "\uFEFF")
	var groups map[string]yamlGroup
	if yaml.Unmarshal([]byte(text), &groups) == nil {
		for name, g := range groups {
			in.addYAML(name, g)
		}
	} else if !in.addINI(text) {
		return nil
	}
	if len(in.hosts) == 0 && in.groups["etcd"] == nil {
		return nil
	}
	return in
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
		case kind == "vars":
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

// setting returns ansible_NAME or ansible_ssh_NAME of a host, or else of one of its groups.
func (in *Inventory) setting(host, name string) string {
	of := func(v variables) string { return cmp.Or(v["ansible_"+name], v["ansible_ssh_"+name]) }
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

// EtcdLogins returns the hosts of the group etcd as [user@]address[:port], or nil if only Ansible can tell.
func (in *Inventory) EtcdLogins() (logins []string) {
	for _, host := range in.members("etcd", map[string]bool{}) {
		login, user, port := cmp.Or(in.setting(host, "host"), host), in.setting(host, "user"), in.setting(host, "port")
		if !literal.MatchString(login) || !literal.MatchString(user) || !literal.MatchString(port) {
			return nil
		}
		if port != "" {
			login = net.JoinHostPort(login, port)
		}
		if user != "" {
			login = user + "@" + login
		}
		if !slices.Contains(logins, login) {
			logins = append(logins, login)
		}
	}
	return logins
}
