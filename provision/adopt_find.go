package provision

import (
	"context"
	"errors"
	"slices"

	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/engine"
	"muster/provision/internal/operation/adoption"
	"muster/provision/internal/step/oldetcd"
	"muster/provision/internal/step/preflight"
	"muster/provision/inventory"
	"muster/provision/inventory/serverflag"
)

// FoundEtcd is an etcd that somebody else has installed, as an inventory.
type FoundEtcd struct {
	// Inventory is that of the hosts it is on, without defaults.
	Inventory inventory.Cluster
	// Left are the flags that do not go on, with their reason.
	Left map[string]string
}

// SetQuota gives all members a quota in bytes, in place of that of the old etcd.
func (f *FoundEtcd) SetQuota(bytes int64) {
	f.Inventory.Quota = serverflag.QuotaText(bytes)
	delete(f.Inventory.Server.Flags, serverflag.QuotaFlag)
	for _, h := range f.Inventory.Hosts {
		delete(h.Server.Flags, serverflag.QuotaFlag)
	}
}

// FindEtcd looks for an etcd on the hosts of a cluster, of which only how they
// are reached is used, and reads. With a server the inventory leaves the cluster
// as etcd, run by that program with the data where it is; without, it moves it to
// musterd. Without a topology an etcd of kubeadm's stays in its static pods.
// The error of a look that began is a *Failure.
func FindEtcd(ctx context.Context, hosts *inventory.Cluster, o Options, server string, topology inventory.Topology) (*FoundEtcd, error) {
	o = o.withDefaults()
	s, err := begin("adopt", hosts, o)
	if err != nil {
		return nil, err
	}
	defer finish(s, o)
	a := &adoption.Adoption{State: s}
	missing := engine.Once("find", func(context.Context) error {
		examiner := preflight.Examiner{Run: s.Run, Store: s.PKI}
		problems, err := examiner.Examine(s.Hosts, preflight.Privilege, preflight.AsRoot(func(e *preflight.Exam) error {
			if a.Old(e.Name) == nil {
				adoption.ReportNoEtcd(e, "start it, as root or with a unit of the system, and name only hosts on which etcd is installed")
			}
			return nil
		}))
		if err != nil {
			return err
		}
		return problems.OrNil()
	})
	// The facts have the addresses of the host, and the record of an installation by muster.
	facts := engine.EachHost("facts", func(ctx context.Context, h *engine.Host) error {
		if h.Remote.Privilege().Problem != "" {
			return nil // the next step reports it
		}
		return converge.ReadFactsWithoutBinaries(ctx, h)
	})
	if err := s.Do(ctx, engine.EachHost("connect", engine.Connect), engine.EachHost("look", a.Look), facts, missing); err != nil {
		return nil, withJournals(ctx, s.Run, err)
	}
	byOthers := func(h inventory.Host) bool { return a.Old(h.Name).Installer != oldetcd.Kubeadm }
	if topology == "" && !slices.ContainsFunc(hosts.Hosts, byOthers) {
		topology = inventory.Stacked
	}
	return (*FoundEtcd)(adoption.InventoryOf(hosts, a, server, topology)), nil
}

// CheckAdoption says what Adopt would do, or why it would not. It only reads.
func CheckAdoption(ctx context.Context, cluster *inventory.Cluster, o Options) (*adoption.Takeover, error) {
	return CheckAdoptionWith(ctx, cluster, o, AdoptOptions{})
}

// CheckAdoptionWith is CheckAdoption for the options that Adopt will get.
func CheckAdoptionWith(ctx context.Context, cluster *inventory.Cluster, o Options, how AdoptOptions) (*adoption.Takeover, error) {
	a := how.adoption()
	if err := inspectOld(ctx, cluster, o, a, engine.Once("examine", a.Examine), engine.Once("plan", a.PlanKubeadm(false))); err != nil {
		return nil, err
	}
	t := a.Describe()
	return &t, nil
}

// RehearseAdoption makes the checks of Adopt, and moves a copy of the data to a musterd on the
// workstation. It changes no host, and deletes the copy. caKey is as in AdoptOptions.
func RehearseAdoption(ctx context.Context, cluster *inventory.Cluster, o Options, caKey []byte) (*adoption.Rehearsal, error) {
	return RehearseAdoptionWith(ctx, cluster, o, AdoptOptions{CAKey: caKey})
}

// RehearseAdoptionWith is RehearseAdoption for the options that Adopt will get.
func RehearseAdoptionWith(
	ctx context.Context, cluster *inventory.Cluster, o Options, how AdoptOptions,
) (result *adoption.Rehearsal, err error) {
	a := how.adoption()
	err = inspectOld(ctx, cluster, o, a,
		engine.Once("check/adoption", a.CheckRehearsal),
		engine.Once("examine", a.Preflight),
		engine.Once("plan", a.PlanKubeadm(false)),
		engine.Once("rehearsal", func(ctx context.Context) (err error) {
			result, err = a.RehearseLocally(ctx)
			return err
		}),
	)
	return result, err
}

// inspectOld looks at the hosts of an adoption without a lock, and takes further steps that only read.
func inspectOld(ctx context.Context, cluster *inventory.Cluster, o Options, a *adoption.Adoption, steps ...engine.Step) (err error) {
	o = o.withDefaults()
	if a.State, err = begin("adopt", cluster, o); err != nil {
		return err
	}
	defer finish(a.State, o)
	err = a.Do(ctx, append([]engine.Step{
		engine.EachHost("connect", engine.Connect),
		engine.EachHost("facts", converge.ReadFacts),
		engine.EachHost("look", a.Look),
		engine.Once("survey", a.Survey),
	}, steps...)...)
	if wrong, ok := errors.AsType[*preflight.Error](err); ok {
		return wrong
	}
	if err != nil {
		return withJournals(ctx, a.Run, err)
	}
	return nil
}
