package diagnosis

import (
	"cmp"
	"slices"

	"muster/provision/hint"
)

// hidesWrites reports whether a failed reading can hide a running cluster, or a source with more writes.
func hidesWrites(c *cluster, r FailedRead) bool {
	switch {
	case r.is(memberStatus):
		return c.named(r.Where).Unanswered()
	case r.is(memberHistory):
		return c.named(r.Where).Serves()
	}
	return r.is(hostFacts, hostClone, hostData, hostSnapshots, localSnapshots, stateFile, backupStore, unlistedMember)
}

// isDoubt reports whether Rebuild names a failed reading.
func isDoubt(c *cluster, r FailedRead) bool { return hidesWrites(c, r) || r.is(formerMachines) }

// closedRoutes ranks above the repairs, which all talk to a member through its own host.
func closedRoutes(c *cluster) (found Findings) {
	for _, r := range c.failedReads(memberOwnRoute) {
		if !c.named(r.Where).hasLostAddress() {
			found = append(found, Finding{Where: r.Where, Code: NotRead, Needs: Inspection, Next: status, What: r.cause(), Remedy: hint.Of(r.Err)})
		}
	}
	return found
}

// failedReads reports each reading that has failed.
func failedReads(c *cluster) (found Findings) {
	for _, r := range c.failed {
		if r.isOfMetricsPort() && !r.is(memberMetrics) && c.Of(r.Where).Metrics.Failed() { // they have one port
			continue
		}
		f := r.finding()
		// No other reading would show the problem that one of these can hide.
		if r.is(stateFile, formerMember, snapshotTimer) || r.is(kubernetesUse) && kubernetesWrites(c) == WritesUnknown {
			f.Warning, f.place = false, beforeWarnings
		}
		found = append(found, f)
	}
	return found
}

func (r FailedRead) finding() Finding {
	return Finding{
		Where: r.Where, Code: NotRead, Warning: true, Needs: Inspection, Next: status, What: r.cause(),
		Remedy: cmp.Or(hint.Of(r.Err), "correct the cause, and "+status.run()+" again"), failed: &r,
	}
}

// explainsFailedRead hides a failed reading behind a finding that has its error, or the cause of that error.
func explainsFailedRead(c *cluster, higher, f Finding) bool {
	r, h := *f.failed, c.named(f.Where)
	is := func(codes ...Code) bool { return slices.Contains(codes, higher.Code) }
	isHere := func(codes ...Code) bool { return is(codes...) && higher.Where == f.Where }
	switch {
	case r.is(memberOwnRoute, memberStatus) && h.hasLostAddress():
		return isHere(AddressChanged)
	case r.is(kubeAPIServer):
		return isHere(HostUnreachable, APIServerNotReady) || isHere(NotRead) && h.IsUnreachable()
	case r.is(hostFacts):
		return isHere(HostUnreachable, NotRead)
	case r.is(memberOwnRoute):
		return isHere(NotRead)
	case r.is(certificateDir):
		return is(PKIMissing, NotInstalled)
	case r.is(memberHash):
		return isHere(NotCompared) || is(AuthDenied)
	case r.is(memberReady) && h.Receiving.Is(isTrue):
		return isHere(MemberStarting)
	case r.is(memberStatus):
		saysWhy := isHere(HostUnreachable, MemberFailing, MemberStarting, NotRead) || is(AuthDenied) && h.denied()
		return saysWhy && !h.OwnRoute.Failed()
	case r.isOfMetricsPort():
		// Another installer need not open that port.
		ofOtherEtcd := h.Facts.Is(func(f Facts) bool { return f.OtherEtcd }) && is(NotInstalled, Interrupted)
		if ofOtherEtcd || isHere(NotCompared) && h.History.Failed() {
			return true
		}
	}
	return higher.Rebuilds && !c.Setup.Undecided && isDoubt(c, r)
}

// joinFailedReads leaves one problem and one warning for each place with failed readings.
func joinFailedReads(all Findings) (joined Findings) {
	for _, f := range all {
		at := slices.IndexFunc(joined, func(other Finding) bool {
			return f.failed != nil && other.failed != nil && other.Where == f.Where && other.Warning == f.Warning
		})
		if at < 0 {
			joined = append(joined, f)
		} else {
			joined[at].What += "; " + f.What
		}
	}
	return joined
}

// skippedDataChecks reports the check of a member itself. Without all voters, it cannot succeed.
func skippedDataChecks(c *cluster) (found Findings) {
	for _, h := range c.hosts {
		condition, ok := h.Condition.Get()
		if !ok || condition.CheckSkipped == "" || len(c.serving()) < len(c.voters) {
			continue
		}
		next := Command{Logs, h.Name}
		found = append(found, Finding{
			Where: h.Name, Code: NotRead, Warning: true, Needs: Inspection, Next: next,
			What:   "the member has given up its last search for inconsistent data: " + condition.CheckSkipped,
			Remedy: "it tries again every minute; if this lasts, " + next.run(),
		})
	}
	return found
}
