//go:build linux

package drill

import (
	"math/rand/v2"
	"slices"
	"strings"
)

// Where a command runs.
const (
	atWorkstation = ""
	freshClone    = "a fresh clone"
	outdatedClone = "an outdated clone"
	cancelledJob  = "a job that is cancelled before it commits"
)

// job is how one command runs.
type job struct {
	where string
	// killAfter ends a cancelled job after that many changes. With 0 the command comes to its end.
	killAfter int
}

// drawJobs has a random stream of its own, so that a seed keeps its accidents. The regression tests
// from before the jobs get none, which could take them past the fault that they have found.
func drawJobs(seed uint64, members int) (jobs []job) {
	r := rand.New(rand.NewPCG(seed, 1))
	if seed < firstWithObstacles || seed == 3100185 || seed == 2265525192 || r.IntN(4) == 0 {
		return nil
	}
	for range 8 {
		j := job{where: pick(r, atWorkstation, freshClone, freshClone, outdatedClone, cancelledJob)}
		if j.where == cancelledJob && r.IntN(2) == 0 {
			j.killAfter = 1 + r.IntN(3*members+2)
		}
		jobs = append(jobs, j)
	}
	return jobs
}

// nextJob takes the jobs of the plan in turn, and then fresh clones, so that a repair can end.
func (e *episode) nextJob(args []string) job {
	if e.jobs == nil || e.needsWorkstation(args) {
		return job{}
	}
	if e.jobsRun++; e.jobsRun > len(e.jobs) {
		return job{where: freshClone}
	}
	return e.jobs[e.jobsRun-1]
}

// setupJob is for a command whose result the episode builds on.
func (e *episode) setupJob() job {
	if e.jobs == nil {
		return job{}
	}
	return job{where: freshClone}
}

// needsWorkstation reports whether only the workstation has the evidence of a loss, or the file that a command names.
func (e *episode) needsWorkstation(args []string) bool {
	namesFile := slices.ContainsFunc(args, func(arg string) bool { return strings.Contains(arg, clusterName+"-backups/before-") })
	return namesFile || len(e.model.forgotten) > 0 && !e.aHostAnswers()
}

// command runs a command that changes something, as the next job. After an outdated clone the operator pulls
// and runs it again, unless it has done what must happen only once.
func (e *episode) command(args ...string) result {
	j := e.nextJob(args)
	if j.where != outdatedClone {
		return e.checkedCommand(j, args)
	}
	if e.outdatedCommit() == "" {
		return e.checkedCommand(job{where: freshClone}, args)
	}
	healthy := e.healthyMachines()
	first := e.checkedCommand(j, args)
	e.checkNoneRemoved(healthy, first)
	isRepeatable := args[0] == "apply" || args[0] == "certs"
	if first.killed || first.lostCertificates || !isRepeatable && first.changes > 0 {
		return first
	}
	e.settle(e.machines)
	return e.checkedCommand(job{where: freshClone}, args)
}

// inJob runs a command where the job says. The workstation pulls what the job commits.
func (e *episode) inJob(j job, run func() result) result {
	e.noteCommit()
	defer e.noteCommit()
	if j.where == atWorkstation {
		return run()
	}
	e.note("  in %s", j.where)
	commit := ""
	if j.where == outdatedClone {
		commit = e.outdatedCommit()
	}
	if e.killAfter == 0 && j.killAfter > 0 {
		e.killAfter = j.killAfter
		defer func() { e.killAfter = 0 }()
	}
	var r result
	pushes := j.where == freshClone // git rejects the push of an outdated clone
	changed := e.inClone(commit, pushes, func() { r = run() })
	r.uncommitted, r.lostCertificates = !pushes, changed && !pushes
	if r.uncommitted && (r.killed || r.lostCertificates) {
		e.intact = false
	}
	if r.lostCertificates {
		e.note("  its certificates are lost")
		e.lostCommits++
		if w := &e.workstation; !w.pkiMissing || r.changes > 0 { // else a copy elsewhere is still current
			w.pkiMissing, w.pkiCopy = true, ""
		}
	}
	return r
}
