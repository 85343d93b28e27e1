package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"muster/provision/hint"
)

// fixUnread is for the first machine that cannot be read.
func (k Dependents) fixUnread() string {
	m := k.unread()[0]
	return cmp.Or(hint.Of(m.Servers.Err()), "repair the access to "+m.Name) +
		"; if that machine is gone, delete it from the inventory; then run the same command again"
}

// oneSurvives is the rule of all commands: after the step a kube-apiserver remains that is known to work,
// with a member that it can reach.
func (k Dependents) oneSurvives(op Operation) bool {
	for m, s := range k.servers() {
		stays := m.Name != op.Machine && !m.Retires
		reaches := s.Follows || s.CutOff(false) < 0
		if stays && reaches && s.Health.Present() && s.Obstacle == "" {
			return true
		}
	}
	return false
}

// fates says of each machine why Kubernetes cannot count on it during a step.
func (k Dependents) fates(op Operation) string {
	var texts []string
	for _, m := range k.Machines {
		if !m.Servers.Known() {
			texts = append(texts, fmt.Sprintf("%s cannot be read (%s)", m.Name, m.Servers.Reason()))
		} else if len(m.found()) == 0 {
			texts = append(texts, "no kube-apiserver was found on "+m.Name)
		}
		for _, s := range m.found() {
			fate := "reaches no other member"
			switch {
			case m.Name == op.Machine || m.Retires:
				fate = "goes away with its host"
			case !s.Health.Present():
				fate = "is not ready (" + s.Health.Reason() + ")"
			case s.Obstacle != "":
				fate = "could not connect again (" + s.Obstacle + ")"
			}
			texts = append(texts, "the kube-apiserver on "+m.Name+" "+fate)
		}
	}
	return strings.Join(texts, ", and ")
}

func (k Dependents) mayInterrupt(op Operation) error {
	reboots, survives := op.Machine != "", k.oneSurvives(op)
	for _, m := range k.unread() {
		if m.Name == op.Machine {
			return refuse(APIServerUnknown, "it is not known whether a kube-apiserver runs on "+m.Name+": "+m.Servers.Reason(), status.run())
		}
	}
	oneMayWork, fix := len(k.unread()) > 0, "start or repair another kube-apiserver first (muster status shows them)"
	for m, s := range k.servers() {
		oneMayWork = oneMayWork || s.Runs // one that is not ready can still store
		elsewhere := m.Name != op.Machine // on its own machine, the command may be the cure
		switch at := s.CutOff(false); {
		case s.mayWork() && s.Obstacle != "" && (reboots || !survives):
			return refuse(APIServerLockOut, "the kube-apiserver on "+m.Name+" could not connect to a member again after a restart: "+s.Obstacle,
				"run muster status, and follow its fix first")
		case reboots && elsewhere && s.Health.Failed():
			return refuse(APIServerUnknown, "the kube-apiserver on "+m.Name+" is not ready: "+s.Health.Reason(),
				"repair it first; muster status shows its state")
		case elsewhere && at >= 0 && !k.Stacked:
			fix = s.Lists[at].Fix
		}
	}
	// A kube-apiserver that muster cannot find shows only by its lease.
	mayHideOne := slices.ContainsFunc(k.Machines, func(m KubeMachine) bool { return m.Name == op.Machine && len(m.found()) == 0 })
	atStake := oneMayWork || (mayHideOne && k.mayHaveLeases())
	isDownAlready := k.Store.Is(func(u StoreUse) bool { return u.silent() && u.HasIdentities })
	if isDownAlready { // the step may be the repair of Kubernetes
		atStake = false
	}
	if survives || !atStake || op.StorePauses {
		return nil
	}
	cause := "Kubernetes may be down while " + cmp.Or(op.Machine, "the member "+strings.Join(op.Names, ", ")) + " is away: " + k.fates(op)
	if k.hasNoOther(op) {
		return foresee(Pause, LastAPIServer, cause, "add a second kube-apiserver")
	}
	return foresee(Outage, LastAPIServer, cause, fix)
}

// hasNoOther reports whether the only kube-apiserver goes away with its machine, or with the member beside it.
func (k Dependents) hasNoOther(op Operation) bool {
	for _, m := range k.Machines {
		goes := m.Name == op.Machine || (k.Stacked && slices.Contains(op.Names, m.Name))
		if !goes && (m.Listed || !m.Servers.Known() || len(m.found()) > 0) {
			return false
		}
	}
	return true
}

// mayMove reports whether all members may be leaving that the cluster had before. Only the ledger can rule that out.
func (k Dependents) mayMove() bool {
	return k.Ledger.Failed() || k.Ledger.Is(func(r Remembered) bool { return r.Listed == 0 })
}

// mayTakeForGood refuses to leave any kube-apiserver without a member, because it would not recover by itself.
func (k Dependents) mayTakeForGood(op Operation, step string, strict bool) error {
	var machines, fixes []string
	for m, s := range k.servers() {
		if at := s.CutOff(strict); at >= 0 && !s.Follows && !m.Retires {
			machines, fixes = append(machines, m.Name), append(fixes, s.Lists[at].Fix)
		}
	}
	if len(machines) > 0 {
		return refuse(APIServerCutOff, fmt.Sprintf("stopped before %s: the kube-apiserver on %s would reach no member", step, strings.Join(machines, ", ")),
			strings.Join(fixes, "; when that one is ready, ")+"; then run the same command again")
	}
	if len(k.unread()) > 0 && !k.oneSurvives(op) && !k.Partial && k.mayHaveLeases() {
		return refuse(APIServerUnknown, step+" could stop Kubernetes: "+k.fates(op), k.fixUnread())
	}
	return nil
}

func (k Dependents) mayRemove(op Operation) error {
	step, moves := "the removal of "+strings.Join(op.Names, ", "), k.mayMove()
	if unread := k.unread(); moves && len(unread) > 0 {
		return refuse(APIServerUnknown, fmt.Sprintf("the former members stay, because it is not known which of them the kube-apiserver on %s uses: %s",
			unread[0].Name, unread[0].Servers.Reason()), k.fixUnread())
	}
	if err := k.mayTakeForGood(op, step, moves); err != nil {
		return err
	}
	// The kube-apiservers on machines that have left the inventory cannot be read, but have a lease in the store.
	allMayGo := k.Stacked || moves
	if !allMayGo || k.Partial || k.oneSurvives(op) || !k.mayHaveLeases() {
		return nil
	}
	use, known := k.Store.Get()
	if !known {
		return refuse(EvidenceMissing,
			step+" could stop Kubernetes: it is not known whether a kube-apiserver uses the cluster: "+k.Store.Reason(), status.run())
	}
	for m := range k.servers() {
		if !m.Retires {
			return refuse(LastAPIServer, step+" could stop Kubernetes: "+k.fates(op), "repair the kube-apiserver on "+m.Name+" (see muster status), and run the same command again")
		}
	}
	fix := "list their machines under kubernetes.apiservers, and run the same command again"
	if k.Stacked {
		fix = "keep the former nodes in the inventory, start the control plane of another node with muster kubeadm join NODE, " +
			"and retire each former one with muster kubeadm reset NODE; if the kube-apiservers run elsewhere, " + fix
	} else {
		fix += "; if muster cannot see them, keep the former members in the inventory, run muster apply, " +
			"give the kube-apiservers the new members, and only then delete the former ones"
	}
	return refuse(LastAPIServer, fmt.Sprintf("%s could stop Kubernetes: it has a kube-apiserver at %s, and none on a machine that stays in the inventory",
		step, strings.Join(use.Leases, ", ")), fix)
}
