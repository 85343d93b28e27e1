package adoption

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"muster/pki"
	"muster/provision/internal/collector"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/oldetcd"
	"muster/provision/inventory"
)

// ExtraSANs returns the names in the old certificates that muster does not add by itself. It leaves
// out those of other members, which kubespray puts into every certificate.
func (o *Old) ExtraSANs(hosts []inventory.Host) []string {
	usual := []string{"localhost", "127.0.0.1", "::1"}
	for _, h := range hosts {
		usual = append(usual, h.Name, h.Address, h.InternalAddress, h.ClientAddress)
	}
	return without(o.names, usual)
}

func without(all, some []string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(one string) bool { return slices.Contains(some, one) })
}

// losses names the settings of the old member that the new one will not have.
func (a examination) losses(h *engine.Host) (lost []string) {
	old := a.olds[h.Name]
	if old == nil {
		return nil
	}
	if old.Name() != h.Name {
		lost = append(lost, fmt.Sprintf("the member %q gets the name %s", old.Name(), h.Name))
	}
	if urls := without(append(old.URLs("advertise-client-urls"), old.PeerURL()), []string{h.ClientURL(), h.PeerURL()}); len(urls) > 0 {
		lost = append(lost, fmt.Sprintf("the member list has %s and %s instead of %s", h.ClientURL(), h.PeerURL(), strings.Join(urls, ",")))
	}
	if names := without(old.ExtraSANs(a.Cluster.Hosts), a.Cluster.PKI.ExtraSANs); len(names) > 0 {
		lost = append(lost, fmt.Sprintf("the new certificates do not contain %s; add the names that clients use to pki.extraSANs", strings.Join(names, ", ")))
	}
	if urls := without(old.URLs("listen-metrics-urls"), append(h.MetricsListenURLs(), h.MetricsURL())); len(urls) > 0 {
		lost = append(lost, fmt.Sprintf("the metrics move from %s to %s; server.metricsAddress and server.metricsPort change that", strings.Join(urls, ","), strings.Join(h.MetricsListenURLs(), ",")))
	}
	if urls := without(old.URLs("listen-client-urls"), h.ClientListenURLs()); len(urls) > 0 {
		lost = append(lost, fmt.Sprintf("the member listens on %s instead of %s; change the clients that use another address first", strings.Join(h.ClientListenURLs(), ","), strings.Join(urls, ",")))
	}
	if old.Mount != h.Facts.DataMount && old.Mount != "/" {
		lost = append(lost, fmt.Sprintf("the data leaves the disk at %s for the disk at %s; server.dataDir chooses the disk", old.Mount, h.Facts.DataMount))
	}
	if keys := oldetcd.Dropped(old.Resources, h.Server.Resources); len(keys) > 0 {
		lost = append(lost, fmt.Sprintf("the old member has %s; the new one has only what server.resources says", strings.Join(keys, ", ")))
	}
	return slices.Concat(lost, a.keyChanges(h, old), a.surroundings(h, old))
}

// tuning matches the settings of a unit that muster's unit does not have.
var tuning = regexp.MustCompile(`(?m)^(?:Nice|OOMScoreAdjust|Slice|(?:CPU|IO|BlockIO|IPAddress)\w+|` +
	`Memory(?:High|Low|Min|Limit)|Exec(?:StartPre|StartPost|StopPost)|OnFailure)=|\bGO(?:MAXPROCS|GC|MEMLIMIT)=`)

// surroundings names what else on the host depends on the old member.
func (a examination) surroundings(h *engine.Host, old *Old) (notes []string) {
	process := old.seen.Process
	if set := slices.Compact(tuning.FindAllString(process.UnitText, -1)); len(set) > 0 {
		notes = append(notes, fmt.Sprintf("%s has %s; repeat what you need in a drop-in of %s", old.Unit, strings.Join(set, " "), h.Unit().Title()))
	}
	for _, unit := range process.BoundBy {
		notes = append(notes, fmt.Sprintf("%s stops with %s; remove its BindsTo= first", unit, old.Unit))
	}
	for _, p := range old.seen.Kubernetes {
		if servers := p.Flags["etcd-servers"]; strings.Contains(servers, "http:") || servers != "" && a.whyNewCA() != "" {
			notes = append(notes, fmt.Sprintf("the kube-apiserver loses its database until it has --etcd-servers=%s, --etcd-cafile, "+
				"--etcd-certfile and --etcd-keyfile", h.ClientURL()))
		}
	}
	if old.closedDir != "" {
		notes = append(notes, fmt.Sprintf("%s gets the mode o+x, and must not be emptied: the data stays on its disk, in %s", old.closedDir, h.Want.Member.DataDir))
	}
	jobs, backup := a.jobs[h.Name], "goes on if it can connect, but"
	if a.whyNewCA() != "" {
		backup = "stops until it has " + h.ClientURL() + " and new certificates; also"
	}
	for _, job := range jobs.OrZero() {
		notes = append(notes, fmt.Sprintf("the job %s uses etcd's tools, unit or data; a backup by etcdctl snapshot save %s change a job that needs %s or the files in %s", job, backup, old.Source, old.DataDir()))
	}
	if jobs.Failed() {
		notes = append(notes, "it is not known whether backup jobs use etcd's data: "+jobs.Reason())
	}
	return notes
}

// changes names what changes for the cluster as a whole.
func (a examination) changes() (notes []string) {
	switch {
	case a.whyNewCA() != "":
		notes = append(notes, a.clientsChange())
	case slices.ContainsFunc(a.oldCluster().withOld(), func(h *engine.Host) bool { return a.olds[h.Name].sharedCA }):
		notes = append(notes, "the CA is also that of Kubernetes: etcd accepts every certificate of Kubernetes, and "+a.Cluster.PKI.Dir+" gets the key that signs them")
	}
	if a.oldCluster().lacksUser() {
		notes = append(notes, "the cluster gets the user "+pki.HealthcheckUser+" with the role root, for muster's certificate")
	}
	if a.rights.Authenticates && a.oldCluster().adoption(a.Hosts[0]).NoCertUsers {
		notes = append(notes, "client-cert-auth is turned on: the common name of a client certificate counts as a user, and the JSON gateway, which Patroni uses, refuses certificates that have one")
	}
	if a.DropV2 && !a.InPlace() {
		notes = append(notes, "keys, users and roles of the v2 API are not moved")
	}
	return notes
}

// dropIgnoredV2 notices an etcd that is too new for its setting. musterd would heed it.
func (o *Old) dropIgnoredV2(ctx context.Context, h *engine.Host) {
	if config, err := o.ClientTLS(); err == nil && o.on("enable-v2") {
		o.ignoresV2 = collector.ReadV2(ctx, h.Remote, o.httpURL(), config).Absent()
	}
}

// Carried is oldetcd.Etcd.Carried without the settings that the running member ignores.
func (o *Old) Carried() (carried, left map[string]string) {
	carried, left = o.Etcd.Carried()
	if o.seen != nil {
		for _, key := range o.seen.Ignored {
			left[key] = "etcd ignores it"
		}
	}
	if _, set := carried["enable-v2"]; set && (o.ignoresV2 || !o.on("enable-v2")) {
		delete(carried, "enable-v2")
		left["enable-v2"] = "etcd does not serve the v2 API"
	}
	return carried, left
}

// dropped returns the flags of the old members that the new ones would not have, with the reason.
func (a examination) dropped() map[string]string {
	all := map[string]string{}
	for _, h := range a.oldCluster().withOld() {
		flags, left := a.olds[h.Name].Carried()
		for name := range flags {
			left[name] = "the inventory does not have it"
		}
		for name := range h.Server.Flags {
			delete(left, name)
		}
		maps.Copy(all, left)
	}
	return all
}
