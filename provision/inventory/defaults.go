package inventory

import (
	"maps"
	"net/netip"
	"strings"

	"muster/provision/inventory/serverflag"
	"muster/provision/onhost/diskroom"
)

// fillDefaults completes the cluster. It changes nothing that was given,
// except that addresses get their canonical spelling and paths become
// absolute.
func (d *document) fillDefaults(c *Cluster) {
	fill(&c.Topology, External)
	if c.Topology == Stacked {
		fill(&c.Token, StackedToken)
		fill(&c.Server.DataDir, StackedDataDir)
	}
	fill(&c.Token, "etcd-cluster-"+c.Name)
	if c.Instance != "" {
		fill(&c.Server.DataDir, DefaultDataDir+"-"+c.Instance)
	}
	fill(&c.Server.DataDir, DefaultDataDir)
	fill(&c.Server.ClientPort, DefaultClientPort)
	fill(&c.Server.PeerPort, DefaultPeerPort)
	fill(&c.Server.MetricsPort, DefaultMetricsPort)
	fill(&c.PKI.Dir, c.Name+"-pki")
	fill(&c.PKI.CALifetime, DefaultCALifetime)
	fill(&c.PKI.LeafLifetime, DefaultLeafLifetime)
	c.PKI.Dir = d.expandPath(c.PKI.Dir)
	for i, name := range c.PKI.ExtraSANs {
		c.PKI.ExtraSANs[i] = strings.TrimSuffix(name, ".")
	}
	d.completeSSH(&c.SSH)
	d.completeServer(&c.Server)
	for i, h := range c.Hosts {
		if h.Name == "" {
			d.unnamed = append(d.unnamed, i)
		}
	}
	c.NameHosts(nil, nil)
	for i := range c.Hosts {
		h := &c.Hosts[i]
		h.SSH.respell(&h.Address)
		fill(&h.InternalAddress, h.Address)
		h.InternalAddress, h.ClientAddress = canonical(h.InternalAddress), canonical(h.ClientAddress)
		d.completeSSH(&h.SSH)
		d.completeServer(&h.Server)
		h.SSH.inherit(c.SSH)
		h.Server.inherit(c.Server)
		h.Server.fillQuota(c.Quota)
	}
	d.fillKubernetes(c)
	d.fillProtections(c)
}

// fillProtections turns on what keeps a cluster from losing data or refusing writes. The compaction of an etcd
// depends on its hosts, so the package desired adds it.
func (d *document) fillProtections(c *Cluster) {
	fill(&c.LimitGrowth, new(true))
	c.CompressLog = c.CompressLog || !d.given("compressLog")
	for i := range c.Hosts {
		s := &c.Hosts[i].Server
		s.fillSwitch(serverflag.LimitGrowth, *c.LimitGrowth)
		s.fillSwitch("compress-raft-log", c.CompressLog)
	}

	fill(&c.Backup, &Backup{})
	b := c.Backup
	if c.SendsSnapshots() { // they are all that leaves the hosts
		fill(&b.Schedule, "hourly")
	}
	fill(&b.Schedule, DefaultBackupSchedule)
	fill(&b.Directory, DefaultBackupDirectory)
	fill(&b.Keep, DefaultBackupKeep)
	if c.Practice { // simulated hosts have the disk of the workstation
		fill(&b.MinFreePercent, new(Percent(0)))
	}
	fill(&b.MinFreePercent, new(Percent(diskroom.DefaultPercent)))
	if b.To != "" {
		fill(&b.Every, DefaultBackupEvery)
		fill(&b.Reach, DefaultBackupReach)
	}

	if len(c.Resources()) == 0 && !d.given("kubernetes.saveKeys") && !c.Ignores("no-kubernetes-keys") {
		fill(&c.Kubernetes, &Kubernetes{})
		c.Kubernetes.SaveKeys = true
	}
}

func (d *document) completeSSH(s *SSH) {
	for ; s != nil; s = s.Bastion {
		s.respell(&s.Address)
		if s.IdentityFile != "" {
			s.IdentityFile = d.expandPath(s.IdentityFile)
		}
	}
}

func (d *document) completeServer(s *Server) {
	s.MetricsAddress = canonical(s.MetricsAddress)
	if s.Binary != "" {
		s.Binary = d.expandPath(s.Binary)
	}
}

// respell gives the address of the machine its canonical spelling, and keeps the written one of a name.
func (s *SSH) respell(address *string) {
	written := *address
	if *address = canonical(written); *address != written && hostName.MatchString(*address) {
		s.written = written
	}
}

func (s *SSH) inherit(from SSH) {
	fill(&s.User, from.User)
	fill(&s.Port, from.Port)
	fill(&s.IdentityFile, from.IdentityFile)
	if s.Bastion == nil {
		s.Bastion = from.Bastion.clone()
	}
}

func (s *SSH) clone() *SSH {
	if s == nil {
		return nil
	}
	c := *s
	c.Bastion = s.Bastion.clone()
	return &c
}

func (s *Server) inherit(from Server) {
	fill(&s.DataDir, from.DataDir)
	fill(&s.ClientPort, from.ClientPort)
	fill(&s.PeerPort, from.PeerPort)
	fill(&s.MetricsPort, from.MetricsPort)
	fill(&s.MetricsAddress, from.MetricsAddress)
	fill(&s.Binary, from.Binary)
	fill(&s.ProgramDir, from.ProgramDir)
	s.Resources.Requests.inherit(from.Resources.Requests)
	s.Resources.Limits.inherit(from.Resources.Limits)
	own := s.Flags
	s.Flags = maps.Clone(from.Flags)
	if s.Flags == nil {
		s.Flags = own
		return
	}
	maps.Copy(s.Flags, own)
}

// fill sets a field that was not given.
func fill[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}

// canonical returns the one spelling of an IP address or DNS name that
// comparisons and URLs need. Anything else is returned as it is.
func canonical(address string) string {
	if ip, err := netip.ParseAddr(address); err == nil {
		return ip.String()
	}
	if lower := strings.TrimSuffix(strings.ToLower(address), "."); hostName.MatchString(lower) && !looksNumeric(lower) {
		return lower
	}
	return address
}
