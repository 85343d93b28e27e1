package recovery

import (
	"slices"

	"muster/provision/internal/diagnosis"
	"muster/provision/internal/step/datasource"
	"muster/provision/internal/step/install"
)

// byHand reports whether the operator has named a member that serves data which was restored by hand.
func (r *Recovery) byHand() bool {
	f, found := r.seen.Findings.With(diagnosis.RestoredByHand).About(r.From)
	return found && f.Next.Verb == diagnosis.Recover
}

// decide chooses the copy. Only the running member knows data that was restored by hand: the data
// directory of the inventory may have the earlier data.
func (r *Recovery) decide() (find *Choice, inMemory bool, err error) {
	decision := diagnosis.Rebuild(r.seen.Evidence, diagnosis.Request{From: r.From})
	if !r.byHand() {
		find, err = findOf(r.Cluster.Name, decision, r.From)
		return find, err == nil && decision.Source.InMemory, err
	}
	find = &Choice{
		Cluster: r.Cluster.Name, Without: []string{}, Doubts: []string{"this is the data that was restored by hand, with all writes since then"},
	}
	for _, h := range r.seen.Hosts {
		view := r.seen.Of(h.Name).Member.OrZero().View
		c := Copy{Host: h.Name, Server: install.ServerProgram, Cluster: h.AnsweredCluster(), Member: h.AnsweredID(),
			Term: view.RaftTerm, Index: view.RaftIndex, Revision: view.Revision, Voters: len(view.Members), Votes: true}
		switch {
		case h.Name == r.From:
			find.Copies = slices.Insert(find.Copies, 0, c)
		case h.Serves():
			find.Copies = append(find.Copies, c)
		case h.Inspected() != nil:
			find.Copies = append(find.Copies, datasource.CopyOf(h.Name, *h.Inspected()))
		}
	}
	return find, true, nil
}
