package provision

import (
	"context"

	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/diagnosis"
	"muster/provision/inventory"
)

// HarmKind says what a Harm costs.
type HarmKind string

// The kinds of harm.
const (
	// Pause is an interruption that the layout makes unavoidable, such as the reboot of the only member.
	Pause = HarmKind(diagnosis.Pause)
	// Outage is an interruption that can be avoided, or a client that is locked out.
	Outage = HarmKind(diagnosis.Outage)
	// LostWrites are acknowledged writes, or the only copy of the data.
	LostWrites = HarmKind(diagnosis.Loss)
)

// Harm is what an operation foresees, or cannot rule out. It goes on only if Options.Accept agrees.
type Harm struct {
	Kind    HarmKind
	Cluster string
	// Code names the refusal; docs/findings.md lists the values.
	Code string
	// Cause says what would happen, and Instead is the safe way.
	Cause, Instead string
	// Flag accepts the harm on the command line, such as "--accept-risk newer-data".
	Flag string
}

// Harms are those that an operation knows of, before it asks anything.
type Harms struct {
	Cluster string
	Known   []Harm
	// Complete says that the operation has no further harm, unless a later step finds one with a code of Possible.
	Complete bool
	Possible []string
}

// accepting connects an operation with Options.Accept and Options.Review.
func (o Options) accepting(s *converge.State, err error) (*converge.State, error) {
	if err != nil {
		return s, err
	}
	name := s.Cluster.Name
	harmOf := func(r *diagnosis.Refusal) Harm {
		return Harm{Kind: HarmKind(r.Harm), Cluster: name, Code: string(r.Reason), Cause: r.Cause, Instead: r.Fix, Flag: r.Flag(name)}
	}
	if o.Accept != nil {
		s.Risks.Accept = func(ctx context.Context, r *diagnosis.Refusal) (bool, error) { return o.Accept(ctx, harmOf(r)) }
	}
	if o.Review == nil {
		return s, nil
	}
	s.Risks.Review = func(known []*diagnosis.Refusal, complete bool, possible []diagnosis.Reason) error {
		all := Harms{Cluster: name, Complete: complete}
		for _, r := range known {
			all.Known = append(all.Known, harmOf(r))
		}
		for _, reason := range possible {
			all.Possible = append(all.Possible, string(reason))
		}
		return o.Review(all)
	}
	return s, nil
}

// TakeDown describes a command that stops or restarts the members of some hosts at once.
type TakeDown struct {
	// Hosts are controllers, and machines under kubernetes.apiservers.
	Hosts []string
	// Reboots says that the whole machines go away.
	Reboots bool
	// Instead is the safe way.
	Instead string
}

// CheckTakeDown returns an error if a command for Exec would stop the cluster or Kubernetes, and Options.Accept does not agree.
func CheckTakeDown(ctx context.Context, cluster *inventory.Cluster, o Options, down TakeDown) error {
	o = o.withDefaults()
	s, err := beginWithoutKeys("status", cluster, o)
	if err != nil {
		return err
	}
	defer finish(s, o)
	seen := s.Observer.ReadCluster(ctx, converge.ReadOptions{Unreachable: reach(ctx, s.Run), SkipDataSources: true,
		APIServers: down.Reboots})
	if ctx.Err() != nil {
		return ctx.Err()
	}
	op := diagnosis.Operation{Action: diagnosis.TakeDown, Names: down.Hosts, Reboots: down.Reboots, Instead: down.Instead}
	return s.Risks.Permit(ctx, diagnosis.Allow(op, seen.Evidence))
}
