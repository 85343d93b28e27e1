package diagnosis

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"muster/pki"
	"muster/provision/internal/host/planning"
	"muster/templates/shellword"
)

// Leavers describes the members that an Uninstall takes away without removing them from their cluster.
type Leavers struct {
	// Voters are the hosts of those that vote. Others counts the remaining voters, and Working those that are known to work.
	Voters          []string
	Others, Working int
	// Unknown says why the members may be needed although no member list shows that.
	Unknown string
}

// ServerChange is the replacement of a server by one that cannot use its data.
type ServerChange struct {
	// From and To are names such as "etcd 3.7.5".
	From, To string
	// Instead is the way that needs no outage.
	Instead string
	// Cost is what the loss of all hosts would cost afterwards.
	Cost string
	// RestartsKubernetes reports that muster restarts the control plane. A kube-apiserver learns the features of etcd when it starts.
	RestartsKubernetes bool
	// DropsV2 reports that the present server has the v2 API, whose keys are in no snapshot.
	DropsV2 bool
}

// mayTakeDown judges a command that runs on several hosts at once.
func mayTakeDown(c *cluster, op Operation) error {
	members, kubernetes := quorumWithout(c, op), kubernetesWithout(c, op)
	if members == nil || (kubernetes != nil && members.Harm == Pause && kubernetes.Harm == Outage) {
		members = kubernetes
	}
	if members == nil {
		return nil
	}
	return inherent(members)
}

func quorumWithout(c *cluster, op Operation) *Refusal {
	mayHaveMember := only(c.hosts, func(h host) bool {
		examined, ok := h.withFacts()
		return !ok || examined.Installed || examined.Unprivileged
	})
	if len(mayHaveMember) == 0 || (c.lacksQuorum() && !c.Serves()) {
		return nil
	}
	t := c.tally()
	stays := func(name string) bool { return !slices.Contains(op.Names, name) }
	risked := slices.DeleteFunc(slices.Concat(t.working, t.unknown), stays)
	others := len(slices.DeleteFunc(t.working, func(name string) bool { return !stays(name) }))
	if len(risked) == 0 || others >= c.quorum() {
		return nil
	}
	slices.Sort(risked)
	cause := fmt.Sprintf("the command takes down %d of %d members at once (%s), so writes fail until they are back",
		len(risked), len(c.voters), strings.Join(risked, ", "))
	if len(risked) == 1 {
		cause = fmt.Sprintf("the command takes down %s, so writes fail until it is back", risked[0])
	}
	switch {
	case planning.NeededForRestart(len(c.voters)) < c.quorum():
		return foresee(Pause, QuorumAtRisk, cause, "add members until there are three")
	case len(risked) == 1:
		cause += fmt.Sprintf(": %d other members must work, and that is known of %d", c.quorum(), others)
		return foresee(Outage, QuorumAtRisk, cause, status.run()+", and repair the others first")
	}
	return foresee(Outage, QuorumAtRisk, cause, op.Instead)
}

func kubernetesWithout(c *cluster, op Operation) *Refusal {
	var machines []string
	expected := 0
	for _, a := range c.apiServers {
		writes := c.Stores(a)
		if writes != "" {
			expected++
		}
		switch goes := op.Reboots && slices.Contains(op.Names, a.Machine); {
		case writes == WritesWork && !goes:
			return nil
		case writes != "" && writes != WritesFail && goes:
			machines = append(machines, a.Machine)
		}
	}
	cause := "the command takes down the kube-apiserver on " + strings.Join(machines, ", ") + ", and no other one is known to work"
	switch {
	case len(machines) == 0:
		return nil
	case len(machines) > 1:
		return foresee(Outage, LastAPIServer, cause, op.Instead)
	case expected > 1:
		return foresee(Outage, LastAPIServer, cause, status.run()+", and repair another kube-apiserver first")
	}
	return foresee(Pause, LastAPIServer, cause, "add a second kube-apiserver")
}

func (l Leavers) mayUninstall() error {
	const withWhole = "with the inventory of the whole cluster"
	if l.Unknown != "" {
		cause := "it is not known whether members on other hosts need these for their quorum: " + l.Unknown
		return foresee(Outage, EvidenceMissing, cause, "if there are any, take these hosts out first with the command remove, "+withWhole)
	}
	need := (len(l.Voters)+l.Others)/2 + 1
	if len(l.Voters) == 0 || l.Others == 0 || l.Working >= need {
		return nil
	}
	cause := fmt.Sprintf("the cluster has members on other hosts, and would lose its quorum: "+
		"without %s, %d of %d voters work, and %d are needed",
		strings.Join(l.Voters, ", "), l.Working, len(l.Voters)+l.Others, need)
	// A whole command in the text would get the flags of this run, and so the wrong inventory.
	fix := "first take out " + strings.Join(l.Voters, ", ") + ", each with the command remove HOST, " + withWhole
	return foresee(Outage, QuorumAtRisk, cause, fix)
}

// mayCreate refuses an empty cluster while a place is unreadable that would show an earlier one,
// whose clients would take the empty cluster for it.
func mayCreate(c *cluster) error {
	unread := unreadLedger(c)
	if c.Store.Failed() && c.ledger.Deleted.IsZero() {
		unread = "the backup location cannot be read: " + c.Store.Reason()
	}
	if unread == "" {
		return nil
	}
	return refuse(EvidenceMissing, "no host has data, and it is not known whether this cluster existed before: "+unread,
		"make it readable, and run the same command again; if the cluster is new, run muster apply --new-cluster")
}

func unreadLedger(c *cluster) string {
	for _, r := range c.failed {
		if r.is(stateFile) {
			return r.String()
		}
	}
	return ""
}

func (c ServerChange) mayChange() error {
	pause := "all members stop until the new ones run"
	if c.RestartsKubernetes {
		pause += ", and the control plane restarts"
	}
	cause := fmt.Sprintf("the server changes from %s to %s, so %s; afterwards, the loss of all hosts costs %s", c.From, c.To, pause, c.Cost)
	return inherent(foresee(Outage, ServerChanges, cause, c.Instead))
}

func (c ServerChange) mayDropV2() error {
	if !c.DropsV2 {
		return nil
	}
	return foresee(Loss, DataInUse, fmt.Sprintf("%s has the v2 API enabled, and the keys of that API do not move to %s", c.From, c.To),
		"move those keys to the v3 API, remove enable-v2 from server.flags, and apply that with the present server first")
}

// mayDisconnect judges a restart for the clients that could not connect again.
func mayDisconnect(c *cluster) error {
	found := LockedOutByRestart(c.Evidence)
	var all []error
	for _, f := range found {
		all = append(all, foresee(Outage, ClientLockOut, "a restart locks out a client: "+f.What, "first "+f.Remedy))
	}
	return joined(all)
}

// joined returns a single refusal as it is.
func joined(refusals []error) error {
	if len(refusals) == 1 {
		return refusals[0]
	}
	return errors.Join(refusals...)
}

// mayDistrust judges the next phase of a change of the CA for the clients whose files muster has exported.
func mayDistrust(c *cluster, op Operation) error {
	var users, names, commands []string
	var all []error
	for _, exported := range c.exports() {
		name := clientOf(exported)
		if name == pki.APIServerName {
			name = "kube-apiserver"
		}
		if exported.OldCA && !c.expired(exported.End) && !slices.Contains(op.Vouched, name) {
			users, names, commands = once(users, userOf(exported)), once(names, name), once(commands, exportAgain(exported).String())
		}
	}
	if len(users) > 0 {
		next := Command{RotateCA, shellword.Join("--yes", "--prepared", strings.Join(slices.Concat(op.Vouched, names), ","))}
		all = append(all, foresee(Outage, ClientLockOut,
			"the next phase would lock out "+strings.Join(users, ", ")+": the exported files are outdated",
			fmt.Sprintf("run %s, give the files to each client, and run the same command again; if you have prepared them in another way, %s",
				strings.Join(commands, " and "), next.run())))
	}
	for _, r := range c.failed {
		if r.is(exportedCerts) {
			all = append(all, foresee(Outage, EvidenceMissing, "it is not known whether the next phase would lock out a client: "+r.String(),
				"make that readable, and run the same command again"))
		}
	}
	if len(op.OtherCAs) > 0 {
		cause := "the next phase also drops the CA " + strings.Join(op.OtherCAs, ", ") + ", and it is not known whether clients need it"
		all = append(all, foresee(Outage, CARemoved, cause, "give such clients the files of muster certs export --client NAME DIR first"))
	}
	return joined(all)
}

func once(all []string, one string) []string {
	if slices.Contains(all, one) {
		return all
	}
	return append(all, one)
}

func mayErase(op Operation) error {
	if op.Unsaved == "" {
		return nil
	}
	return foresee(Loss, OnlyCopy, "the hosts may have the only copy of their data: "+op.Unsaved,
		cmp.Or(op.Instead, "correct the cause, and run the same command again")+"; nothing was deleted")
}
