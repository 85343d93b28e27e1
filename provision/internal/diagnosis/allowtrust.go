package diagnosis

import (
	"fmt"
	"slices"
	"strings"
)

// mayDeleteFiles keeps the certificates of a kube-apiserver that may outlive the hosts of the inventory. Former
// members and a copy have the CA of the cluster that it uses.
func (k Dependents) mayDeleteFiles() error {
	const fix = "delete them by hand if no kube-apiserver needs them"
	if unread := k.unread(); len(unread) > 0 {
		return refuse(APIServerUnknown, "it is not known which members it uses: "+unread[0].Servers.Reason(), fix)
	}
	runs := false
	for _, s := range k.servers() {
		runs = runs || s.Runs
		for _, l := range s.Lists {
			for _, e := range l.Endpoints {
				if !e.Goes && !e.Balancer.Is(func(b Balancer) bool { return b.OnlyGoing }) {
					return refuse(FilesInUse, "it uses "+e.Address+", which is no member of this inventory", fix)
				}
			}
		}
	}
	switch {
	case runs && !k.Former:
		return nil
	case k.Copy:
		return refuse(FilesInUse, "this cluster is a copy, and they may be those of the original", fix)
	case k.Former || k.Ledger.Is(func(r Remembered) bool { return r.Unlisted > 0 }):
		return refuse(FilesInUse, "the cluster has members that this inventory lacks", fix)
	case !k.Ledger.Present():
		return refuse(EvidenceMissing, "it is not known whether the cluster has other members: "+k.Ledger.Reason(), fix)
	}
	return nil
}

const exportedFiles = "the files of muster certs export --for kube-apiserver DIR"

func (k Dependents) mayChangeCA(op Operation) error {
	foundOne := false
	for m, s := range k.servers() {
		foundOne = true
		fault := s.Distrust
		if op.Action == DropCA {
			fault = s.Untrusted
		}
		if fault.Text != "" {
			return refuse(APIServerLockOut, "the next phase would lock out the kube-apiserver on "+m.Name+": "+fault.Text,
				fault.Hint+"; then run muster certs rotate-ca to continue")
		}
	}
	mayBeUsed := !k.Store.Known() || k.Store.Is(func(u StoreUse) bool { return u.HasObjects })
	var machines, causes []string
	for _, m := range k.Machines {
		expected := m.Listed || (k.Stacked && !foundOne && !k.Copy)
		if cause := m.doubt(op.Action, expected && mayBeUsed); cause != "" && !slices.Contains(op.Vouched, m.Name) {
			machines, causes = append(machines, m.Name), append(causes, m.Name+": "+cause)
		}
	}
	if len(machines) == 0 {
		return nil
	}
	work, next := "restart each with the present ca.crt", "muster certs rotate-ca --until issue"
	if op.Action == DropCA {
		work, next = "give each "+exportedFiles+" unless it uses those that muster delivers", "muster certs rotate-ca --yes"
	}
	return refuse(APIServerUnknown, "the next phase could lock out a kube-apiserver on "+strings.Join(causes, "; on "),
		fmt.Sprintf("if kube-apiservers run there, %s; then, or if none runs there, run %s --prepared %s", work, next, strings.Join(slices.Concat(op.Vouched, machines), ",")))
}

// doubt says why it is unknown whether a kube-apiserver of the machine survives a change of the CA, or returns "".
func (m KubeMachine) doubt(action Action, expected bool) string {
	unmanaged, searched := m.Unmanaged.Get()
	switch {
	case !m.Servers.Known():
		return m.Servers.Reason()
	case len(m.found()) > 0:
		return ""
	case m.Unmanaged.Failed():
		return m.Unmanaged.Reason()
	case (!searched || len(unmanaged) == 0) && expected:
		return "muster has found no kube-apiserver there, and cannot restart one that it does not see"
	}
	for _, p := range unmanaged {
		if !p.Delivered {
			return "process " + p.PID + " has certificate files of its own, and muster cannot restart it or read them"
		}
		if !p.Current && action == SwitchCA {
			return "process " + p.PID + " started before its ca.crt got the new CA, and muster cannot restart it"
		}
	}
	return ""
}
