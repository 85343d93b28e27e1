package phase

import "muster/provision/internal/host/actual"

// ofAdoption relies on the order of an adoption: the new members accept writes only after all hosts have
// recorded Done, and the first host records that after all members were compared.
func ofAdoption(hosts []Host) State {
	var returning, begun, proved, moved, inPlace, oldRuns, untouched, replaced bool
	for _, h := range hosts {
		a := h.Adoption
		oldRuns = oldRuns || h.OtherEtcd
		if a == (actual.Adoption{}) {
			untouched = untouched || h.OtherEtcd
			replaced = replaced || (!h.OtherEtcd && h.Record.ClusterID == "")
			continue
		}
		returning = returning || a.Returning != ""
		begun = begun || a.Begun() || h.Restoring.Adopts
		proved = proved || a.Done || h.Record.ClusterID != ""
		moved = moved || h.Restoring.Moved
		inPlace = inPlace || a.InPlace
	}
	switch {
	case returning && replaced:
		return State{Operation: Return, Phase: Disrupted}
	case returning:
		return State{Operation: Return, Phase: Switching}
	case inPlace && (begun || untouched):
		return State{Operation: Adoption, Phase: Switching}
	case !begun:
		return State{}
	case proved:
		return State{Operation: Adoption, Phase: Switched}
	case replaced, moved && oldRuns: // only an undo starts an old member after the move
		return State{Operation: Adoption, Phase: Disrupted}
	}
	return State{Operation: Adoption, Phase: Switching}
}
