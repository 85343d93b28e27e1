package diagnosis

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"muster/templates/shellword"
)

// APIServer is a kube-apiserver that uses the cluster. If none runs on a machine, Client is the
// certificate that it would start with.
type APIServer struct {
	Machine string
	// Waits reports a static pod without a process.
	Waits  bool
	Client Certificate
	CAFile string
	// Missing is a file for its connections to the members that no longer exists. Its open connections still work.
	Missing string `json:",omitzero"`
	// ServesFrom and ServesUntil are the dates of the certificate that it shows to its clients; zero if that is unknown.
	ServesFrom, ServesUntil time.Time `json:",omitzero"`
	// Renewed is kubernetes.renewCertificates.
	Renewed bool `json:",omitzero"`
	// Delivered reports that it uses the files that muster manages, and Restartable that apply can restart it.
	Delivered, Restartable bool
	// Stale reports that CAFile has changed since its start, and Distrusts that the file has no CA of the cluster.
	Stale, Distrusts bool
	// Members are the names of those in its Flag, and Others the remaining addresses there.
	Flag            string
	Members, Others []string
	// Instruction says how a person corrects its flags; empty if they are right. Follows reports that apply does it.
	Instruction string `json:",omitzero"`
	Follows     bool   `json:",omitzero"`
	// Pod reports that the kubelet starts it, and Unit names the systemd unit that does.
	Pod  bool   `json:",omitzero"`
	Unit string `json:",omitzero"`
	// NoStore reports that its check of etcd fails. NotReady is any other failure of its health check.
	Ready, NoStore bool
	// NoOverride reports that only its check of another cluster fails, such as that for events.
	NoOverride bool `json:",omitzero"`
	NotReady   string
	// Fails reports that NotReady is its own answer, or a closed port.
	Fails bool `json:",omitzero"`
	// NotFound reports a machine with neither a process, a unit nor a manifest, and Listed that the inventory expects one there.
	NotFound, Listed bool `json:",omitzero"`
	// Stacked reports such a machine that is a node of a stacked cluster. It may not have joined Kubernetes yet.
	Stacked bool `json:",omitzero"`
	// Stopped says why it has no process. Idle reports that it may never have been started.
	Stopped string `json:",omitzero"`
	Idle    bool   `json:",omitzero"`
	// Lease is the address in the name of its lease, if its flags tell. NoReconciler reports that it has no such lease.
	Lease        string `json:",omitzero"`
	NoReconciler bool   `json:",omitzero"`
	// Prefix is its --etcd-prefix.
	Prefix string `json:",omitzero"`
	// Restart is the shell command that restarts it, if it has let its health check time out.
	Restart                          string       `json:",omitzero"`
	Run                              Run          `json:",omitzero"`
	ClientFile, KeyFile, ServingFile string       `json:",omitzero"`
	Connections                      []Connection `json:",omitzero"`
	// Obstacles keep it from starting. Untried are the flags and files that have changed since its start, and that only a start reads.
	Obstacles, Untried []string `json:",omitzero"`
}

// OfAPIServerCertificates returns the findings of Of about the certificates of kube-apiservers.
func OfAPIServerCertificates(e Evidence) (found Findings) {
	c := newCluster(e)
	for _, r := range c.failedReads(kubeAPIServer) {
		found = append(found, Finding{Where: r.Where, Code: NotRead, What: r.cause()})
	}
	for _, a := range c.apiServers {
		if f, isWrong := apiServerFiles(c, a); isWrong {
			found = append(found, f)
		}
	}
	return slices.Concat(found, expiringCertificates(c), servingCertificates(c))
}

// brokenAPIServers gives each kube-apiserver one finding at most. It is for members without a problem.
func brokenAPIServers(c *cluster) Findings { return judgeAPIServers(c, false) }

// apiServersBesideProblem reports only what a problem of the members does not explain, and the kube-apiservers that cannot store.
func apiServersBesideProblem(c *cluster) Findings { return judgeAPIServers(c, true) }

func judgeAPIServers(c *cluster, membersHaveProblem bool) (found Findings) {
	if !c.Serves() {
		return nil
	}
	for _, a := range c.apiServers {
		checks := []func(*cluster, APIServer) (Finding, bool){lostEncryptionKey, apiServerFiles}
		switch {
		case !c.isExpected(a):
			checks = append(checks, apiServerNotFound)
		case a.NoStore && a.Delivered && deniesMuster(c): // that finding names it
		case membersHaveProblem:
			checks = append(checks, noConnection, apiServerHealth, nextStart)
		case a.down() && !a.NoStore:
			checks = append(checks, noConnection, apiServerHealth)
		default:
			checks = append(checks, noConnection, apiServerEndpoints, apiServerHealth, someConnections, nextStart)
		}
		for _, check := range checks {
			if f, fails := check(c, a); fails {
				found = append(found, weighed(c, a, f, membersHaveProblem))
				break
			}
		}
	}
	return found
}

// weighed makes a problem of the finding about a kube-apiserver if that takes Kubernetes down.
func weighed(c *cluster, a APIServer, f Finding, membersHaveProblem bool) Finding {
	if a.NoStore && !membersHaveProblem {
		f.Code, f.Warning = APIServerLockedOut, false
	}
	oneIsSteady := slices.ContainsFunc(c.apiServers, func(other APIServer) bool {
		return c.isExpected(other) && c.Stores(other) != WritesFail && !other.Run.keepsCrashing()
	})
	if kubernetesWrites(c) == WritesFail || (a.Run.keepsCrashing() && !oneIsSteady && !c.Setup.Partial) {
		f.Warning = false
	}
	return f
}

func apiServerFiles(c *cluster, a APIServer) (Finding, bool) {
	f := Finding{Where: a.Machine, Code: APIServerLockedOut, Next: Command{Verb: RenewCerts}}
	switch {
	case c.expired(a.Client.End):
		f.What = fmt.Sprintf("the kube-apiserver's certificate %s expired on %s", a.Client.File, a.Client.End.Format(time.DateOnly))
		return newFiles(c, a, f), true
	case c.expired(a.ServesUntil):
		return a.renewal(Finding{
			Where: a.Machine, Code: APIServerNotReady, Warning: true,
			What: fmt.Sprintf("clients refuse the kube-apiserver: its certificate %s expired on %s",
				a.ServingFile, a.ServesUntil.Format(time.DateOnly)),
		}), true
	case a.Missing != "":
		f.What, f.Next = "the kube-apiserver's "+a.Missing+" is missing, so it cannot connect to a member again", apply
		if f = newFiles(c, a, f); a.Delivered && a.Pod { // a pod keeps a mounted directory that was deleted
			f.Remedy += "; if the machine has that file already, restart the kube-apiserver"
		}
		return f, true
	case a.Distrusts && !a.Ready:
		f.What, f.Next = "the kube-apiserver's "+a.CAFile+" lacks the CA of the members", apply
		return newFiles(c, a, f), true
	case !a.Stale:
		return f, false
	}
	f.Code, f.Warning, f.What = APIServerOutdated, true, "the kube-apiserver started before "+a.CAFile+" changed, and still trusts the earlier CAs"
	if f.Next, f.Remedy = apply, apply.run()+" to restart it"; !a.Restartable {
		f.Needs, f.Next, f.Remedy = Inspection, status, "restart the kube-apiserver"
	}
	return f, true
}

// newFiles completes a finding about the certificate files of a kube-apiserver.
func newFiles(c *cluster, a APIServer, f Finding) Finding {
	switch {
	case !a.Delivered:
		f.Needs, f.Next = PKI, status
		f.Remedy = "give it the files of muster certs export --for kube-apiserver DIR, and restart it"
	case f.Next == apply:
		f.Remedy = apply.run()
	default:
		return signed(c, f)
	}
	return f
}

func apiServerEndpoints(c *cluster, a APIServer) (Finding, bool) {
	var faults []string
	if lacking := only(c.hosts, func(h host) bool { return !slices.Contains(a.Members, h.Name) }); len(lacking) > 0 {
		faults = append(faults, "lacks "+names(lacking, ", "))
	}
	if len(a.Others) > 0 {
		faults = append(faults, "has "+strings.Join(a.Others, ", ")+", which the inventory does not know")
	}
	f := Finding{
		Where: a.Machine, Code: APIServerOutdated, Warning: true, Needs: Inspection, Next: status,
		What: a.Flag + " of the kube-apiserver " + strings.Join(faults, ", and "), Remedy: a.Instruction + ", on one machine at a time",
	}
	if len(faults) == 0 {
		f.What = "--etcd-servers-overrides of the kube-apiserver has other members than the cluster"
	}
	if a.Follows {
		f.Needs, f.Next, f.Remedy = "", apply, apply.run()+" to correct its manifest"
	}
	return f, a.Instruction != ""
}

func apiServerHealth(c *cluster, a APIServer) (Finding, bool) {
	f := Finding{Where: a.Machine, Code: APIServerNotReady, Warning: true, Needs: Inspection, Next: status, Remedy: "read its log on that machine"}
	switch {
	case a.NoStore:
		f.What, f.Next = "the kube-apiserver reports that it cannot use the members", Command{Verb: Doctor}
		f.Remedy = "if its member has just returned, wait two minutes for it to reconnect; otherwise " + f.Remedy
		f.Remedy += "; " + f.Next.String() + " tests the connections from there; with authentication on, its user needs a role (docs/security.md)"
	case a.NoOverride:
		f.What = "the kube-apiserver can use this cluster, but not a cluster in its --etcd-servers-overrides, such as that for events"
		f.Remedy = "check that cluster with its own status"
	case a.Stopped != "":
		f.What = "the kube-apiserver does not run: " + a.Stopped
		if a.Idle && a.Unit != "" {
			f.Remedy = "unless it is stopped on purpose, " + Command{Exec, a.Machine + " -- systemctl start " + shellword.Quote(a.Unit)}.run()
		} else if a.Idle {
			f.Remedy = "correct that, and " + status.run() + " again"
		}
	case a.Fails:
		f.What = "the kube-apiserver is not ready: " + a.NotReady
		f.Remedy = "if it has just started, wait a minute; otherwise " + f.Remedy
	case a.NotReady != "" && c.Stores(a) == WritesFail:
		f.What = "the kube-apiserver runs, but " + noLease + ", and its health check fails: " + a.NotReady
		if a.Restart != "" {
			f.Needs, f.Next = "", Command{Exec, a.Machine + " -- " + a.Restart}
			f.Remedy = f.Next.run() + " to restart it; if it hangs again, " + f.Remedy
		}
	case c.Stores(a) == WritesFail:
		f.What = "the kube-apiserver runs, but " + noLease + ", and muster does not know why"
	case a.Run.keepsCrashing():
		f.What = "the kube-apiserver keeps crashing"
	case a.NotReady != "" && c.Stores(a) == WritesWork:
		f.What = "the kube-apiserver can write, but its health check fails: " + a.NotReady
	case a.NotReady != "":
		f.What = "it is not known whether the kube-apiserver can use the members: " + a.NotReady
	}
	switch {
	case f.What == "":
		return f, false
	case len(a.Obstacles) > 0 && a.Stopped != "":
		f.What += ", and " + strings.Join(a.Obstacles, ", and ")
		f.Remedy = "put that file back, or correct the flag that names it"
	case a.Run.wasKilled() && a.Run.Quote.Line == "" && !a.Idle:
		f.Remedy = findKiller
	case a.Run.Quote.Line != "" && a.Stopped+a.Run.End != "":
		f.Remedy = "correct what the log names, and start it again"
	case undecryptable.MatchString(a.Run.Quote.Line):
		f.Remedy = "stored values need a key that its EncryptionConfiguration lacks: add the former keys again, and restart it"
	}
	if a.Run.keepsCrashing() && !a.down() {
		f.Remedy += crashesEnd
	}
	f.What += a.Run.endText()
	f.quote(a.Run.Quote)
	return f, true
}

var undecryptable = regexp.MustCompile(`unable to transform|failed to decrypt|no matching (key|prefix)`)

// nextStart warns of a kube-apiserver that works only because it started before a change.
func nextStart(_ *cluster, a APIServer) (Finding, bool) {
	f := Finding{Where: a.Machine, Code: APIServerOutdated, Warning: true, Needs: Inspection, Next: status}
	switch {
	case len(a.Obstacles) > 0:
		f.What = "the kube-apiserver runs, but would not start again: " + strings.Join(a.Obstacles, ", and ")
		f.Remedy = "put that file back before you restart the kube-apiserver or its machine"
	case len(a.Untried) > 0:
		f.What = "it is not known whether the kube-apiserver would start again, because these have changed since its start: " + strings.Join(a.Untried, ", ")
		f.Remedy = "check the change, and restart the kube-apiserver while another one works"
	}
	return f, f.What != ""
}
