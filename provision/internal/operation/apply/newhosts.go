package apply

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"muster/provision/hint"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/collector"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/planning"
)

// surveyMove surveys a cluster whose inventory has only new hosts. They join it, and then its members leave.
func surveyMove(ctx context.Context, s *converge.State, seen *collector.Result) error {
	s.Members.Former, s.Observer.Findings = seen.Original.OrZero().Endpoints, nil // the findings are about the missing members
	if err := s.Surveyor.Survey(ctx); err != nil {
		return err
	}
	if len(s.Observer.Roster.Members) == 0 || fmt.Sprintf("%x", s.Observer.Roster.ClusterID) != seen.Original.OrZero().ClusterID {
		return engine.Local(hint.Add(fmt.Errorf("the members at %s do not answer %s", strings.Join(s.Members.Former, ", "),
			s.Hosts[0].Name),
			"open their client port and their peer port for the new hosts, and run the same command again"))
	}
	for _, l := range s.Observer.Roster.Members {
		if err := checkMoving(s, seen, l); err != nil {
			return engine.Local(err)
		}
	}
	s.Report(engine.Note, "survey", "",
		fmt.Sprintf("cluster %s runs at %s, and moves to the hosts of the inventory", s.Cluster.Name, strings.Join(s.Members.Former, ", ")))
	return nil
}

func checkMoving(s *converge.State, seen *collector.Result, l planning.Listed) error {
	switch {
	case slices.ContainsFunc(s.Hosts, func(h *engine.Host) bool { return slices.Contains(l.PeerURLs, h.Want.Member.PeerURL) }):
		return nil // an earlier run has added it
	case slices.Contains(engine.Names(s.Hosts), l.Name):
		return hint.Add(errors.New("the new host "+l.Name+" has the name of a running member on another machine"),
			"give each new host a name of its own, as in {name: NAME, address: ADDRESS}")
	case len(l.ClientURLs) > 0 && !seen.OwnLedger().Has(l.ClientURLs[0]):
		return hint.Add(errors.New("the cluster has the member "+l.Name+
			", which this checkout does not know, so the inventory may be outdated"),
			"get the current inventory (git pull), run muster apply with it, and then enter the new hosts")
	}
	return nil
}
