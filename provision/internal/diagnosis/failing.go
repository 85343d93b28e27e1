package diagnosis

import (
	"fmt"
	"regexp"
	"strings"
	"time"
)

// failingMembers reports the members that do not serve for no known cause.
func failingMembers(c *cluster) Findings {
	return symptomsOf(c, func(h examinedHost) bool { return c.Serves() || h.failsByItself() })
}

// waitingMembers are the others. Any problem explains them: they wait for a majority.
func waitingMembers(c *cluster) Findings {
	return symptomsOf(c, func(h examinedHost) bool { return !c.Serves() && !h.failsByItself() })
}

func symptomsOf(c *cluster, concerns func(examinedHost) bool) (found Findings) {
	for _, h := range c.examined {
		onlyDenied := h.denied() && h.Serves()
		if h.problem() == "" || onlyDenied || h.data.state == bare || !concerns(h) || waitsForPeer(c, h.host) {
			continue
		}
		exits := exitLine(h) != "" || h.lastRun().End != ""
		switch {
		case h.Receiving.Is(isTrue):
			found = append(found, Finding{
				Where: h.Name, Code: MemberStarting, Needs: Inspection, Next: status,
				What:   "the member is receiving its data from the leader, and does not serve yet",
				Remedy: "wait until the transfer ends, and " + status.run() + " again",
			})
		case !exits && h.Starting() && len(h.obstacles()) == 0:
			found = append(found, Finding{
				Where: h.Name, Code: MemberStarting, Needs: Inspection, Next: status,
				What: "the member has just started, and does not serve yet", Remedy: "wait half a minute, and " + status.run() + " again",
			})
		case !exits && h.lags() && !h.Unanswered(): // its linearizable reads wait for what it lacks
			found = append(found, lagOf(h.host))
		default:
			f := generalRepair(c, h, h.symptom(), exitLine(h))
			f.quote(h.lastRun().Quote)
			if f.Code == MemberFailing && exitLine(h) == "" { // its own error says more
				f = h.withDependencyError(f)
			}
			found = append(found, f)
		}
	}
	return found
}

// failsByItself reports a member that a quorum of the others would not bring back.
func (h examinedHost) failsByItself() bool {
	ended := !h.Running && h.lastRun().End != ""
	return exitLine(h) != "" || ended || h.hangs() || len(h.Installation.Obstacles) > 0
}

func (h examinedHost) hangs() bool { return h.Running && h.mute() && !h.contact.heard }

// symptom returns the finding about a failing member, without its fix.
func (h examinedHost) symptom() Finding {
	f := Finding{Where: h.Name, Code: MemberFailing, What: "the member is not healthy: " + h.problem()}
	switch exited := exitLine(h); {
	case h.lastRun().wasKilled() || (h.lastRun().End != "" && h.lastRun().Quote.Line != ""):
		f.What = "the member does not serve"
	case exited != "":
		f.What = "the member exits with " + exited
	case len(h.obstacles()) > 0:
		f.What = "the member does not serve its clients: " + strings.Join(h.obstacles(), "; ")
	case h.hangs():
		f.What = "the member runs, but answers at none of its ports: " + h.problem()
	case h.unknown():
		f.Code, f.What = NotRead, "it is not known whether the member serves: "+h.problem()
	case h.works():
		f.What = "the member votes, but is unreachable at its client port: " + h.problem()
	case h.contact.silent > 0:
		f.What += fmt.Sprintf("; the leader has had no contact with it for at least %v", h.contact.silent.Round(time.Second))
	}
	f.What += h.lastRun().endText()
	return f
}

// generalRepair gives a finding the first repair that can have an effect. The fault is the member's own error, if any.
func generalRepair(c *cluster, h examinedHost, f Finding, fault string) Finding {
	restart := onHost(h.Name, h.Restart)
	wouldReturn := h.Restart != "" && h.data.state == intact && len(h.obstacles()) == 0
	mayRestart := wouldReturn && mayInterrupt(c, Operation{Action: Restart, Names: []string{h.Name}}) == nil
	mayApply := h.Untrusted || mayInterrupt(c, Operation{Action: Reconfigure, Names: []string{h.Name}}) == nil
	switch {
	case strings.Contains(fault, "read-only file system") && strings.Contains(fault, h.DataDir):
		f.Needs, f.Next, f.Remedy = Disk, status, mountWritable
	case h.applyChanges(fault) && mayApply && f.Code != NotRead:
		f.Next = repairingCommand(c)
		f.Remedy = f.Next.run() + " to install what the inventory says"
	case h.hangs() && mayRestart:
		f.Next, f.Remedy = restart, restart.run()+" to restart it"
	case h.failsOnData(fault) && len(soundMembers(c)) >= c.quorum() && !h.Serves():
		f.Next = Command{Replace, h.Name}
		f.Remedy = f.Next.run() + "; a new member gets the data of the others"
	default:
		f.Needs, f.Next = Inspection, Command{Logs, h.Name}
		f.Remedy = "muster knows no command that repairs this: " + f.Next.run()
		if h.lastRun().wasKilled() {
			f.Remedy += ", and " + findKiller
		} else if wouldReturn && (h.hangs() || (h.Unanswered() && h.contact.silent > 0)) {
			f.Remedy += "; if the process hangs, " + restart.run()
		}
	}
	return f
}

func soundMembers(c *cluster) []host {
	return only(c.hosts, func(h host) bool { return h.Serves() && !h.data.lost() && !hasWrongData(c, h.Name) })
}

var (
	// ofInstallation matches errors about the content of files that apply writes. status does not compare that.
	ofInstallation = regexp.MustCompile(`certificates: |private key|PEM|its binary does not run|/etc/muster|/etc/kubernetes/pki/etcd`)
	// ofMachine matches errors that a new member on the same machine would have, too.
	ofMachine = regexp.MustCompile(`permission denied|not permitted|no space|quota exceeded|read-only|too many open|input/output|` +
		`cannot allocate|temporarily unavailable|\block(ed)?\b|in use|format|--[a-z]`)
)

// applyChanges reports whether apply would change something that the member reads at its start.
func (h examinedHost) applyChanges(fault string) bool {
	lacksProgram := h.Environment.Is(func(e HostEnvironment) bool { return e.MissingProgram != "" })
	files := len(h.Installation.Obstacles)+len(h.Installation.Suspicions) > 0 || lacksProgram || h.NeedsReload
	flags := h.Settings.Is(func(s Settings) bool { return (s.Edited || len(s.Differences) > 0) && s.DropIn == "" })
	content := ofInstallation.MatchString(fault) && !strings.Contains(fault, "no such file") // a missing one would be an obstacle
	return files || flags || content
}

func (h examinedHost) failsOnData(fault string) bool {
	return strings.Contains(fault, h.DataDir+"/") && !ofMachine.MatchString(fault)
}
