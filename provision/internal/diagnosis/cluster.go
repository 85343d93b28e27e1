package diagnosis

import (
	"slices"
	"strings"

	"muster/provision/internal/catalog"
	"muster/provision/internal/workstation"
)

// cluster is the evidence, with the conclusions that many rules share. Nothing changes it once it is complete.
type cluster struct {
	Evidence
	// hosts are all of the inventory, and examined those whose facts were read.
	hosts    []host
	examined []examinedHost
	// ledger is zero if it describes another cluster, or cannot be read.
	ledger  workstation.Ledger
	records catalog.Records
	// voters are the voting members. listed reports that a member has named them; otherwise they are the best guess.
	voters []Voter
	listed bool
	// backup is nil if the inventory has no backup location.
	backup     *Backup
	apiServers []APIServer
	failed     []FailedRead
	// apart are the hosts that serve another cluster, and splitText says so.
	apart     []host
	splitText string
}

// host is a Host with the conclusions that need the other hosts, too.
type host struct {
	*Host
	data    data
	contact contact
}

// examinedHost is a host whose facts were read. Only this type has them as fields.
type examinedHost struct {
	host
	Facts
}

func newCluster(e Evidence) *cluster {
	c := &cluster{Evidence: e, ledger: e.OwnLedger(), records: e.Records(), apiServers: e.APIServers()}
	c.addHosts()
	c.voters, c.listed = votersOf(c)
	c.backup, c.failed = e.Backup(), e.FailedReads()
	c.judgeData()
	return c
}

func (c *cluster) addHosts() {
	c.hosts, c.examined = nil, nil
	for i := range c.Hosts {
		h := host{Host: &c.Hosts[i], contact: c.contactWith(c.memberID(&c.Hosts[i]))}
		c.hosts = append(c.hosts, h)
		if examined, ok := h.withFacts(); ok {
			c.examined = append(c.examined, examined)
		}
	}
}

// judgeData needs the voters, which show the members that were removed while they were away.
func (c *cluster) judgeData() {
	for i, h := range c.examined {
		c.examined[i].data = dataInCluster(c, h)
		c.hosts[slices.IndexFunc(c.hosts, func(other host) bool { return other.Host == h.Host })].data = c.examined[i].data
	}
}

// withFacts returns false for a host that could not be examined.
func (h host) withFacts() (examinedHost, bool) {
	facts, ok := h.Facts.Get()
	if log, read := h.Log.Get(); read && log.MissingProgram != "" { // no restart can help it
		facts.Installed, facts.Started, facts.UnitState = false, false, "without its binary "+log.MissingProgram
	}
	return examinedHost{h, facts}, ok
}

// named returns a host without readings for a name that the inventory lacks.
func (c *cluster) named(name string) host {
	for _, h := range c.hosts {
		if h.Name == name {
			return h
		}
	}
	return host{Host: &Host{}}
}

func (c *cluster) serving() []host { return only(c.hosts, host.Serves) }

func (c *cluster) unreachable() []host { return only(c.hosts, host.IsUnreachable) }

func (c *cluster) quorum() int { return len(c.voters)/2 + 1 }

func (c *cluster) replaced(clusterID string) bool { return c.records.Replaced(clusterID) }

func only[T any](all []T, is func(T) bool) (some []T) {
	for _, one := range all {
		if is(one) {
			some = append(some, one)
		}
	}
	return some
}

func (h host) name() string { return h.Name }

func names[H interface{ name() string }](hosts []H, separator string) string {
	var all []string
	for _, h := range hosts {
		all = append(all, h.name())
	}
	return strings.Join(all, separator)
}
