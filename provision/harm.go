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
}

// accepting connects an operation with Options.Accept.
func (o Options) accepting(s *converge.State, err error) (*converge.State, error) {
	if err == nil && o.Accept != nil {
		s.Accept = func(ctx context.Context, r *diagnosis.Refusal) (bool, error) {
			return o.Accept(ctx, Harm{Kind: HarmKind(r.Harm), Cluster: s.Cluster.Name, Code: string(r.Reason), Cause: r.Cause, Instead: r.Fix})
		}
	}
	return s, err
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
	seen := s.ReadCluster(ctx, converge.ReadOptions{Unreachable: reach(ctx, s.Run), SkipDataSources: true, APIServers: down.Reboots})
	if ctx.Err() != nil {
		return ctx.Err()
	}
	op := diagnosis.Operation{Action: diagnosis.TakeDown, Names: down.Hosts, Reboots: down.Reboots, Instead: down.Instead}
	return s.Permit(ctx, diagnosis.Allow(op, seen.Observation))
}
