package inventory

import (
	"slices"
	"strconv"
	"strings"
)

const defaultNamePrefix = "controller-"

// Unnamed returns the positions of the controllers for which the document has no name.
func (c *Cluster) Unnamed() []int {
	if c.doc == nil {
		return nil
	}
	return slices.Clone(c.doc.unnamed)
}

// NameHosts names the controllers for which the document has no name. Known has names by position, the most
// reliable first; a name that is invalid or taken is passed over. Any other controller is named after its position,
// which lets a new machine take the place of a lost one. If that name is taken, it gets a number above those of
// the other controllers and of the former names.
func (c *Cluster) NameHosts(known []map[int]string, former []string) {
	names, byPosition := make([]string, len(c.Hosts)), map[int]string{}
	for i, h := range c.Hosts {
		names[i] = h.Name
	}
	for _, i := range c.Unnamed() {
		names[i], byPosition[i] = "", defaultNamePrefix+strconv.Itoa(i)
	}
	for _, source := range append(slices.Clip(known), byPosition) {
		for i := range names {
			if name := source[i]; names[i] == "" && hostName.MatchString(name) && !slices.Contains(names, name) {
				names[i] = name
			}
		}
	}
	for _, i := range c.Unnamed() {
		if names[i] == "" {
			names[i] = nextName(slices.Concat(names, former))
		}
		c.rename(i, names[i])
	}
}

func nextName(used []string) string {
	next := 0
	for _, name := range used {
		number, isDefault := strings.CutPrefix(name, defaultNamePrefix)
		if n, err := strconv.ParseUint(number, 10, 30); isDefault && err == nil {
			next = max(next, int(n)+1)
		}
	}
	return defaultNamePrefix + strconv.Itoa(next)
}

// rename also renames the kube-apiserver on the machine of a controller.
func (c *Cluster) rename(i int, name string) {
	h := &c.Hosts[i]
	for j, a := range c.APIServers() {
		if h.Name != "" && machineAt(a.Address, a.SSH) == machineAt(h.Address, h.SSH) {
			c.Kubernetes.APIServers[j].Name = name
		}
	}
	h.Name = name
}
