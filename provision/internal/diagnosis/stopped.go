package diagnosis

import (
	"fmt"
	"slices"
)

func missingImages(c *cluster) (found Findings) {
	for _, h := range only(c.examined, examinedHost.hasIntactData) {
		if h.ImageMissing && !h.Running {
			found = append(found, h.withDependencyError(Finding{
				Where: h.Name, Code: MemberStopped, Next: apply,
				What:   h.Unit + " cannot start: the container runtime has lost its image, or does not run",
				Remedy: "start the runtime if it is stopped, and run " + apply.String() + " to import the image",
			}))
		}
	}
	return found
}

func stoppedMembers(c *cluster) (found Findings) {
	// apply also refuses an inventory that may be outdated, and needs a majority of the hosts.
	applyWorks := !c.applyRefuses() && len(c.SilentUnlisted()) == 0 && 2*len(c.unreachable()) < len(c.hosts)
	for _, h := range only(c.examined, examinedHost.hasIntactData) {
		needsOtherInstaller := !h.Installed && c.applyRefuses() // uninstalledMembers names it
		if h.Started || needsOtherInstaller || blocksPeers(c, h.host) {
			continue
		}
		next := apply
		if !applyWorks && h.Installed && h.Start != "" {
			next = onHost(h.Name, h.Start)
		}
		found = append(found, h.withDependencyError(afterServerChange(c, Finding{
			Where: h.Name, Code: MemberStopped, What: h.Unit + " is " + h.UnitState, Next: next,
			Remedy: fmt.Sprintf("run %s to start it; muster logs %s shows why it has stopped", next, h.Name),
		})))
	}
	return found
}

// uninstalledMembers reports intact data without a server.
func uninstalledMembers(c *cluster) (found Findings) {
	for _, h := range only(c.examined, examinedHost.hasIntactData) {
		if !h.Installed && !h.Started {
			next := installingCommand(c)
			found = append(found, h.withDependencyError(Finding{
				Where: h.Name, Code: MemberStopped, What: "the data is there, but " + h.Unit + " is " + h.UnitState, Next: next, Remedy: next.run(),
			}))
		}
	}
	return found
}

// applyRefuses reports whether another command has to come before apply.
func (c *cluster) applyRefuses() bool {
	return c.needsKey() || slices.ContainsFunc(c.examined, c.needsReplacement)
}

// withDependencyError adds the last error of a unit that the member needs to a finding about a member that is down.
func (h examinedHost) withDependencyError(f Finding) Finding {
	quote, ok := h.DependencyError.Get()
	if !ok || quote.Line == "" {
		return f
	}
	f.quote(quote)
	if f.Code == MemberStopped && h.Start != "" { // systemd would refuse the start
		f.Needs, f.Remedy = Inspection, "repair that unit, and "+f.Remedy
	}
	return f
}
