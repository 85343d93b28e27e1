//go:build linux

package drill

import (
	"encoding/json"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"mvdan.cc/sh/v3/shell"

	"muster/provision/internal/engine"
)

// finding is a problem that muster status reports.
type finding struct {
	Where, What, Remedy, Code, Next, Needs string
}

type status struct {
	result
	Findings []finding
	Verdict  struct{ Writes, Text string }
}

// first returns the first finding that asks for something.
func (s status) first() finding {
	if i := slices.IndexFunc(s.Findings, func(f finding) bool { return f.Next != "" || f.Needs != "" }); i >= 0 {
		return s.Findings[i]
	}
	return finding{}
}

func (e *episode) status() status {
	args := []string{"status", "-o", "json"}
	if *evidenceFlag != "" {
		args = append(args, "--log-file", filepath.Join(*evidenceFlag, path.Base(e.t.Name())+".log"))
	}
	s := status{result: e.muster(args...)}
	json.Unmarshal(s.stdout, &s) // without JSON there are no findings
	if s.code == 0 && !e.hindered {
		e.model.seenByWorkstation()
	}
	return s
}

const (
	maxSteps = 5
	// stepsForLostCommit are certs recover, and rotate-ca if the key of the CA is lost, too.
	stepsForLostCommit = 2
	// patience is how long the operator asks again while muster suggests nothing that can be done.
	// A member may be starting, or the first backup of a leader may be under way.
	patience = 30 * time.Second
	// outagePatience is how long status may overlook that the backup store is down.
	outagePatience = 90 * time.Second
)

// repair is the work of the operator from the accidents to a healthy cluster.
type repair struct {
	*episode
	steps int
	// followed is the finding whose command has run last. refusal is set if that changed nothing and failed.
	followed finding
	refusal  verdict
	// failures counts the runs of a command that have ended with the same error.
	failures map[string]int
	// provided are the needs that the operator has met.
	provided map[string]bool
	// witnessed are the forgotten writes that a member or the workstation still knows, and backedUp
	// those in the continuous backup.
	witnessed, backedUp set
	// healthy and blocked end the repair. blocked means that muster has named something that the
	// operator does not have.
	healthy, blocked bool
}

// repair reports whether the cluster is healthy in the end.
func (e *episode) repair() bool {
	r := &repair{episode: e, provided: map[string]bool{}, failures: map[string]int{}}
	r.findWitnesses()
	for turn := e.seed; !r.healthy && !r.blocked; turn++ {
		if turn%2 == 0 { // without a quorum each comparison takes half a minute
			e.compareCheckouts()
		}
		limit := patience
		if e.store.isDown() {
			limit = outagePatience
		}
		var v verdict
		var why string
		if !within(limit, func() bool { v, why = r.step(); return v == "" }) {
			e.fail(v, "%s", why)
		}
	}
	e.removeObstacles()
	e.compareCheckouts()
	e.killAfter, e.intact = 0, r.healthy
	return r.healthy
}

// step asks muster and does what it says. If that is nothing, step returns the reason.
func (r *repair) step() (verdict, string) {
	s := r.status()
	if r.hindered && s.namesObstacle() {
		r.note("muster status: %s", describe(s.Findings...))
		r.removeObstacles()
		r.followed = finding{}
		return "", ""
	}
	if s.code == 0 {
		r.note("muster status: healthy")
		r.checkData()
		if r.store.isDown() {
			r.write(r.machines[:1])
			return notServing, "the backup store is down"
		}
		r.finish(s)
		return "", ""
	}
	f := s.first()
	if args := r.suggestion(hints(s.text)); len(s.Findings) == 0 && args != nil { // no certificates and no member
		r.note("muster status: %s", s.problem())
		r.follow(args)
		return "", ""
	}
	if f == (finding{}) {
		return noWayOut, "status fails and suggests nothing: " + s.problem() + describe(s.Findings...)
	}
	r.note("muster status: %s", describe(f))
	if repairCommand.MatchString(f.Next) && slices.Contains([]string{"", "choice", "backup-store"}, f.Needs) {
		if how := r.disagreement(f); how != "" {
			return adviceDiffers, how
		}
	}
	if f.Code == "other-cluster" && offeredCommand.MatchString(f.Remedy) { // the operator knows which cluster is meant
		f.Needs, f.Next = "", r.choose(f)
	}
	// etcd crashes while its disk is full. A restart stands for the ten minutes after which that finding ends.
	if r.etcd && f.Code == "member-restarted" && r.provided["disk-space"] && strings.Contains(f.What, "no space left") {
		f.Needs, f.Next = "", "muster exec "+f.Where+" -- systemctl restart musterd.service"
	}
	if f.Needs != "" {
		switch answer := r.provide(f.Needs); {
		case answer == provided:
			r.provided[f.Needs], r.followed = true, finding{}
			r.settle(r.machines)
			return "", ""
		case answer == unavailable && (f.Next == "" || f.Needs == "snapshot"):
			r.note("the operator cannot provide that")
			r.blocked = true
			return "", ""
		case answer == needless && (!r.provided[f.Needs] || f.Next == ""):
			return wrongDemand, "nothing of this kind is missing: " + describe(f)
		}
	}
	next := f.Next
	if f.Needs == "choice" {
		next = r.choose(f)
	}
	words, err := shell.Fields(next, func(string) string { return "" })
	if err != nil || len(words) < 2 || words[0] != "muster" {
		r.fail(noWayOut, "%q is no command of muster", f.Next)
	}
	if slices.Contains([]string{"status", "logs", "doctor"}, words[1]) {
		return noWayOut, "the finding stays, and its command changes nothing: " + describe(f)
	}
	r.followFinding(f, words[1:])
	return "", ""
}

func describe(findings ...finding) string {
	var lines []string
	for _, f := range findings {
		lines = append(lines, "["+f.Code+"] "+f.Where+": "+f.What+" (needs "+quoted(f.Needs)+", next "+quoted(f.Next)+")")
	}
	return strings.Join(lines, "; ")
}

func quoted(s string) string { return `"` + s + `"` }

// follow runs a suggested command and, if that fails, the command in its hint.
func (r *repair) follow(args []string) {
	for args != nil {
		outcome := r.attempt(args)
		next := r.suggestion(hints(outcome.text))
		if history := r.chooseHistory(hints(outcome.text)); history != "" {
			next = slices.Concat(args, []string{"--history", history})
		} else if flag := addedFlag.FindStringSubmatch(hints(outcome.text)); flag != nil {
			next = slices.Concat(args, strings.Fields(flag[1]))
		}
		if outcome.code == 0 || slices.Equal(next, args) {
			return
		}
		args = next
	}
}

// attempt runs one suggested command.
func (r *repair) attempt(args []string) result {
	if r.steps >= maxSteps+stepsForLostCommit*r.lostCommits {
		r.fail(noWayOut, "after %d steps muster suggests: muster %s", r.steps, strings.Join(args, " "))
	}
	if slices.Contains(confirmation(args), "--yes-lose-writes") || slices.Contains(args, "--new-cluster") || args[0] == "replace" {
		r.findLosslessWay()
	}
	outcome := r.command(args...)
	if !outcome.killed && !outcome.uncommitted {
		r.steps++
	}
	if failure := strings.Join(args, " ") + outcome.problem(); outcome.code > 0 {
		if r.failures[failure]++; r.failures[failure] == 3 {
			r.fail(noWayOut, "the suggested command has failed three times in the same way")
		}
	}
	if serving := r.settle(r.machines); r.busy {
		r.write(serving)
	}
	return outcome
}

// finish ends a repair with a healthy cluster, which must take writes.
func (r *repair) finish(s status) {
	// A directory that has only missed a renewal is a warning, and stays outdated.
	outdated := slices.ContainsFunc(s.Findings, func(f finding) bool { return f.Code == "pki-outdated" })
	r.healthy, r.workstation.pkiMissing = true, r.workstation.pkiMissing && outdated
	if !outdated {
		r.lostCommits = 0
	}
	for _, m := range r.machines {
		m.damaged, m.rolledBack = false, false
		if m.disk != nil && !m.disk.mounted { // it has a new member on its root file system
			r.t.Cleanup(m.disk.discard)
			m.disk = nil
		}
		if !within(patience, func() bool { _, ok := r.client.put(r.t.Context(), m.endpoint()); return ok }) {
			// The disks or the quota may have been just short of an alarm.
			if r.healthy = false; r.status().code == 0 {
				r.fail(notServing, "%s takes no writes", m.name)
			}
			return
		}
	}
}

// confirmation returns the flags that answer the question of a command.
func confirmation(args []string) []string {
	switch args[0] {
	case "restore", "recover":
		return []string{"--yes-lose-writes", clusterName}
	case "apply", "replace", "remove", "reset":
		return []string{"--yes"}
	}
	if slices.Contains(args, "rotate-ca") {
		return []string{"--yes"}
	}
	return nil
}

// lossWarning finds the line for the script of the episode.
var lossWarning = regexp.MustCompile(`.*(\bLOST\b|  lost: +[^n ]|has writes that this source lacks).*`)

// checkedCommand checks that a command keeps the quorum and every last copy.
func (e *episode) checkedCommand(j job, args []string) result {
	if args[0] == "apply" && e.hasNoTrace() {
		e.note("no host, workstation or store knows that the cluster has existed")
		e.model.forget(e.model.sent())
	}
	before := e.allCopies()
	e.note("muster %s", strings.Join(args, " "))
	r := e.keepingQuorum(args, func() result { return e.inJob(j, func() result { return e.answer(args) }) })
	switch {
	case r.killed:
		e.note("  killed after %d changes", r.changes)
		e.killAfter = 0
	case r.code != 0:
		e.note("  %s", r.problem())
	default:
		e.succeeded(args)
	}
	e.checkCopies(before)
	return r
}

// answer runs a command up to its refusal, reads what that says, and runs it again with only the flags that it names.
func (e *episode) answer(args []string) result {
	var announced set
	earlier := e.model.sent()
	defer func() {
		if announced != nil { // it cannot count the writes that arrive meanwhile
			maps.Copy(e.model.announced, e.model.required().where(func(id int) bool { return announced[id] || !earlier[id] }))
		}
	}()
	if e.busy {
		defer e.client.keepWriting()()
	}
	var flags []string
	if args[0] == "certs" || args[0] == "apply" && !slices.Contains(args, "--new-cluster") { // as in a pipeline
		flags = confirmation(args)
	}
	for attempt := 1; ; attempt++ {
		backups := e.snapshotFiles()
		r := e.run(e.killAfter, e.programs.muster, slices.Concat(args, flags)...)
		e.checkKept(backups, args, flags)
		named := namedFlags(r)
		// A restore of the best source on the emptied hosts of the cluster only warns, and can fail after it has replaced the data.
		if warning := lossWarning.FindString(r.text); warning != "" && (named != nil || flags == nil && stopsMembers(r)) {
			e.note("  %s", warning)
			announced = e.model.announcedIn(r.text, e.writesOn)
		}
		if named == nil || slices.Equal(named, flags) || attempt == 3 {
			return r
		}
		flags = named
		e.note("  the operator passes %s", strings.Join(flags, " "))
	}
}

// acceptingHint ends the hint of a refusal that flags can overrule.
var acceptingHint = regexp.MustCompile(`(?m)\bpass ((?:--yes-[a-z-]+ \S+ ?|--accept-risk \S+ ?|--yes\b)+)(?:$|;)`)

// namedFlags returns the flags that a refusal names, or nil.
func namedFlags(r result) []string {
	if match := acceptingHint.FindStringSubmatch(hints(r.text)); match != nil && r.code > 0 {
		return strings.Fields(match[1])
	}
	return nil
}

// confirmed runs a command with the answer to its question, and again with the flags that a refusal names.
func (e *episode) confirmed(args ...string) result {
	r := e.muster(slices.Concat(args, confirmation(args))...)
	if named := namedFlags(r); named != nil {
		return e.muster(slices.Concat(args, confirmation(args), named)...)
	}
	return r
}

// snapshotFiles returns the snapshots of the timers and of muster backup.
func (e *episode) snapshotFiles() []string {
	return slices.AppendSeq(e.workstation.snapshots(), maps.Values(e.scheduledSnapshots()))
}

// checkKept fails if a command has deleted a snapshot that no refusal has named.
func (e *episode) checkKept(before, args, flags []string) {
	if slices.Contains(args, "--data") || strings.Contains(strings.Join(flags, " "), "backups-deleted") {
		return
	}
	for _, file := range before {
		if _, err := os.Stat(file); err != nil {
			e.fail(lastCopy, "the command has deleted the snapshot %s without saying so", file)
		}
	}
}

func stopsMembers(r result) bool {
	return r.code <= 0 || strings.Contains(r.text, engine.Event{Step: "stop"}.Display().Activity)
}

// succeeded tells the model what a command has done.
func (e *episode) succeeded(args []string) {
	if args[0] == "restore" || args[0] == "recover" {
		e.model.endReuse()
		for _, m := range e.machines {
			m.damaged = false
		}
	} else if unknown := e.model.forgotten.without(e.model.remembered); len(unknown.within(e.model.announced)) > 0 {
		e.model.unnoticed = true // a killed restore has announced that loss, but a rollback that nothing shows has caused it
	}
	if len(e.model.announced) == 0 {
		e.model.avoidable, e.model.backups = set{}, nil
		return
	}
	for _, m := range e.machines {
		if state, err := e.client.read(m.endpoint()); err == nil {
			e.acceptAnnouncedLoss(state)
			return
		}
	}
}
