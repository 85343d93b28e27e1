package adoption

import (
	"context"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/provision/etcdclient"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/etcd/etcdconfig"
	"muster/provision/internal/host/query"
	"muster/provision/internal/step/membership"
	"muster/provision/internal/step/preflight"
	"muster/provision/remote"
)

// readHandover asks the running members for what a snapshot would need, or leave behind.
func (a examination) readHandover(ctx context.Context) (diagnosis.Handover, error) {
	seen := diagnosis.Handover{Returns: a.Undoes, HasPassword: a.RootPassword != "", ByCertificate: a.oldCluster().byCertificate()}
	members := *a.Members
	members.RootPassword = a.RootPassword // an undo must know that it is right before it needs it
	c, err := members.NewClients()
	if err != nil {
		return seen, err
	}
	defer c.Close()
	hosts := a.oldCluster().answering()
	if len(hosts) == 0 { // newer members tell their status only to a user
		hosts = a.Only(func(h *engine.Host) bool { return membership.IsListening(ctx, h, h.Serving.ClientURL) })
	}
	for _, h := range hosts {
		call, cancel := context.WithTimeout(ctx, h.Remote.Limit(2*membership.CallTimeout))
		rights := collector.ReadRights(call, func() (*clientv3.Client, error) { return c.ClientOf(h) })
		cancel()
		if rights.Present() {
			seen.Rights, seen.Unread = rights.OrZero(), nil
			break
		}
		seen.Unread = append(seen.Unread, h.Name+": read the users: "+rights.Reason())
	}
	return seen, a.readV2(ctx, &seen)
}

func (a examination) readV2(ctx context.Context, into *diagnosis.Handover) error {
	config, err := etcdclient.TLS(a.Members.CA, a.Members.Client)
	if err != nil || a.DropV2 || a.InPlace() {
		return err
	}
	for _, h := range a.oldCluster().answering() {
		flags, address := h.Server.Flags, h.Serving.ClientURL
		if old := a.olds[h.Name]; old != nil && !runsNew(h) {
			flags, address = old.Flags, old.httpURL()
		}
		if !etcdconfig.Flags(flags).On("enable-v2") {
			continue
		}
		switch v2 := collector.ReadV2(ctx, h.Remote, address, config); {
		case v2.Present():
			into.V2 = v2.OrZero()
			return nil
		case v2.Failed():
			into.Unread = append(into.Unread, h.Name+": "+v2.Reason())
		}
	}
	return nil
}

// recheckV2 finds v2 keys that were written since the checks. The seal does not block those.
func (a examination) recheckV2(ctx context.Context) error {
	var seen diagnosis.Handover
	if err := a.readV2(ctx, &seen); err != nil {
		return err
	}
	if refusal := seen.Refusal(); refusal != nil {
		return refusal
	}
	return nil
}

// missingScript prints the unit $1 and the files that do not exist.
const missingScript = `[ -z "$1" ] || [ "$(must systemctl show -p LoadState --value "$1")" = loaded ] || section missing "$1"
shift
for file in "$@"; do [ -z "$file" ] || [ -e "$file" ] || section missing "$file"; done`

// CheckReturn refuses to stop members that serve unless the old ones can take their place.
func (a *Adoption) CheckReturn(ctx context.Context) error {
	if !a.IsOver() || a.InPlace() || slices.ContainsFunc(a.Hosts, func(h *engine.Host) bool { return h.Facts.Adoption.Returning != "" }) {
		return nil
	}
	problems := &preflight.Error{}
	for _, h := range a.Hosts {
		old := h.Facts.Adoption
		sections, err := query.All(ctx, h.Remote, remote.Command{
			Label: "look for the files of the old etcd", Script: missingScript, Args: []string{old.Unit, old.Kept, old.Program, old.CA, old.Cert},
		})
		if err != nil {
			return engine.OnHost(h.Name, err)
		}
		if missing := sections.Subjects(); len(missing) > 0 {
			problems.Add(h.Name, "the old etcd cannot start without "+strings.Join(missing, ", "), "install that again")
		}
		if cert := firstCertificate(a.access.certs[h.Name]); cert != nil && time.Now().After(cert.NotAfter) {
			problems.Add(h.Name, "the certificate "+old.Cert+" of the old etcd has expired", "renew it with the tool that has created it")
		}
	}
	a.examination().checkClient(problems)
	seen, err := a.examination().readHandover(ctx)
	if err != nil {
		return err
	}
	if refusal := seen.Refusal(); refusal != nil {
		problems.Add(a.Cluster.Name, refusal.Cause, refusal.Fix)
	}
	return problems.OrNil()
}

func (a examination) checkClient(problems *preflight.Error) {
	if len(problems.Problems) == 0 && !a.oldCluster().oldAcceptsOwn() && len(a.access.ofHost.Cert) == 0 {
		old := a.oldCluster().adoption(a.Hosts[0])
		problems.Add(a.Hosts[0].Name, errNoClient.Error(), "put one at "+old.ClientCert+", and its key at "+old.ClientKey)
	}
}
