package diagnosis

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
)

// failing reports the members that do not serve for no known cause.
func (d *diagnosis) failing() {
	failing := d.only(func(h host) bool {
		hasCause := d.explained(h) || d.waitsForPeer(h)
		return h.Member.Problem != "" && (!h.Member.Denied || !h.Member.Serves) && h.data.state != bare && !hasCause
	})
	_, cause := d.found.First()
	cause = cause || slices.ContainsFunc(failing, host.failsByItself)
	for _, h := range failing {
		exits := exitLine(h.Host) != "" || h.Run.End != ""
		switch {
		case cause && len(d.serving()) == 0 && !h.failsByItself(): // it waits for a majority
		case !exits && h.Starting && len(h.obstacles()) == 0:
			d.add(Finding{
				Where: h.Name, Code: MemberStarting, Needs: Inspection, Next: status,
				What: "the member has just started, and does not serve yet", Remedy: "wait half a minute, and " + status.run() + " again",
			})
		case !exits && h.lags() && !h.Member.Unknown: // its linearizable reads wait for what it lacks
			d.add(lagOf(h))
		default:
			f := d.generalRepair(h, h.symptom(), exitLine(h.Host))
			f.quote(h.Run.Quote)
			d.add(f)
		}
	}
}

// failsByItself reports a member that a quorum of the others would not bring back.
func (h host) failsByItself() bool {
	ended := !h.Running && h.Run.End != ""
	return exitLine(h.Host) != "" || ended || h.hangs() || len(h.Installation.Obstacles) > 0
}

func (h host) hangs() bool { return h.Running && h.Member.Mute && !h.Member.Heard }

// symptom returns the finding about a failing member, without its fix.
func (h host) symptom() Finding {
	m := h.Member
	f := Finding{Where: h.Name, Code: MemberFailing, What: "the member is not healthy: " + m.Problem}
	switch exited := exitLine(h.Host); {
	case h.Run.wasKilled() || (h.Run.End != "" && h.Run.Quote.Line != ""):
		f.What = "the member does not serve"
	case exited != "":
		f.What = "the member exits with " + exited
	case len(h.obstacles()) > 0:
		f.What = "the member does not serve its clients: " + strings.Join(h.obstacles(), "; ")
	case h.hangs():
		f.What = "the member runs, but answers at none of its ports: " + m.Problem
	case h.unknown():
		f.Code, f.What = NotRead, "it is not known whether the member serves: "+m.Problem
	case h.works():
		f.What = "the member votes, but cannot be asked at its client port: " + m.Problem
	case m.Silent > 0:
		f.What += fmt.Sprintf("; the leader has had no contact with it for at least %v", m.Silent.Round(time.Second))
	}
	f.What += h.Run.endText()
	return f
}

// generalRepair gives a finding the first repair that can have an effect. The fault is the member's own error, if any.
func (d *diagnosis) generalRepair(h host, f Finding, fault string) Finding {
	restart := onHost(h, h.Restart)
	wouldReturn := h.Restart != "" && h.data.state == intact && len(h.obstacles()) == 0
	mayRestart := wouldReturn && d.mayInterrupt(Operation{Action: Restart, Names: []string{h.Name}}) == nil
	mayApply := h.Member.Untrusted || d.mayInterrupt(Operation{Action: Reconfigure, Names: []string{h.Name}}) == nil
	switch {
	case strings.Contains(fault, "read-only file system") && strings.Contains(fault, h.DataDir):
		f.Needs, f.Next, f.Remedy = Disk, status, mountWritable
	case h.applyChanges(fault) && mayApply && f.Code != NotRead:
		f.Next = d.repairer()
		f.Remedy = f.Next.run() + " to install what the inventory says"
	case h.hangs() && mayRestart:
		f.Next, f.Remedy = restart, restart.run()+" to restart it"
	case h.failsOnData(fault) && len(d.sound()) >= d.quorum() && !h.Member.Serves:
		f.Next = Command{Replace, h.Name}
		f.Remedy = f.Next.run() + "; a new member gets the data of the others"
	default:
		f.Needs, f.Next = Inspection, Command{Logs, h.Name}
		f.Remedy = "muster knows no command that repairs this: " + f.Next.run()
		if h.Run.wasKilled() {
			f.Remedy += ", and " + findKiller
		} else if wouldReturn && (h.hangs() || (h.Member.Unknown && h.Member.Silent > 0)) {
			f.Remedy += "; if the process hangs, " + restart.run()
		}
	}
	return f
}

func (d *diagnosis) sound() []host {
	return d.only(func(h host) bool { return h.Member.Serves && !h.data.lost() && !d.hasWrongData(h) })
}

var (
	// ofInstallation matches errors about the content of files that apply writes. status does not compare that.
	ofInstallation = regexp.MustCompile(`certificates: |private key|PEM|its binary does not run|/etc/muster|/etc/kubernetes/pki/etcd`)
	// ofMachine matches errors that a new member on the same machine would have, too.
	ofMachine = regexp.MustCompile(`permission denied|not permitted|no space|quota exceeded|read-only|too many open|input/output|` +
		`cannot allocate|temporarily unavailable|\block(ed)?\b|in use|format|--[a-z]`)
)

// applyChanges reports whether apply would change something that the member reads at its start.
func (h host) applyChanges(fault string) bool {
	i := h.Installation
	files := len(i.Obstacles)+len(i.Suspicions) > 0 || h.Surroundings.MissingProgram != "" || h.NeedsReload
	flags := (h.Settings.Edited || len(h.Settings.Differences) > 0) && h.Settings.DropIn == ""
	content := ofInstallation.MatchString(fault) && !strings.Contains(fault, "no such file") // a missing one would be an obstacle
	return files || flags || content
}

func (h host) failsOnData(fault string) bool {
	return strings.Contains(fault, h.DataDir+"/") && !ofMachine.MatchString(fault)
}
