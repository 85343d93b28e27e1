//go:build linux

package drill

import (
	"bufio"
	"encoding/json"
	"flag"
	"fmt"
	"hash/crc32"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"muster/kvserver/test/support/randomtest"
	"muster/kvserver/test/support/tier"
	"muster/provision/internal/operation/restore"
	"muster/provision/test/support/testenv"
)

var everyKillFlag = flag.Bool("drill.every-kill", false, "let TestUnfinished take all cases instead of a sample")

// resumable is an operation that can be killed. prepare creates its situation, and returns its arguments.
type resumable struct {
	name    string
	prepare func(*episode) []string
	// endings are those for a kill before, in and after the switch. An operation without one is always before it.
	endings [3]ending
}

// begunByRelease ends the names of operations that the last release runs up to the kill.
const begunByRelease = "-of-release"

func restoreTo(fromEtcd, toEtcd bool) func(*episode) []string {
	return func(e *episode) []string {
		e.snapshot, e.forked, e.etcd = true, true, fromEtcd
		e.install()
		e.etcd, e.changesServer = toEtcd, toEtcd != fromEtcd
		e.writeInventory()
		e.oldWrites = e.model.required()
		if e.changesServer {
			return []string{"restore", e.savedSnapshot(), "--yes-outage", clusterName}
		}
		return []string{"restore", e.savedSnapshot()}
	}
}

func recoverWith(etcd bool) func(*episode) []string {
	return func(e *episode) []string {
		e.etcd = etcd
		e.install()
		e.destroy(accident{victims: []int{1, 2}})
		e.replaceLostMachines()
		return []string{"recover"}
	}
}

// resumables gives the variants of an operation only the endings in which they can differ from it.
func resumables() []resumable {
	const losses = noLoss | oneLost | majorityLost
	const all = losses | hostReturns | givesUp | givesUpWithout | allReboot
	return []resumable{
		{"restore", restoreTo(false, false), [3]ending{losses | givesUp, all, losses | hostReturns}},
		{"recover", recoverWith(false), [3]ending{losses, losses | givesUp, losses}},
		{"restore-etcd", restoreTo(true, true), [3]ending{givesUp, all, noLoss}},
		{"recover-etcd", recoverWith(true), [3]ending{noLoss, noLoss | majorityLost | givesUp, noLoss}},
		{"etcd-to-musterd", restoreTo(true, false), [3]ending{givesUp, noLoss | givesUp, noLoss}},
		{"musterd-to-etcd", restoreTo(false, true), [3]ending{givesUp, noLoss | givesUp, noLoss}},
		{"apply-to-etcd", changeServer(true), [3]ending{repeats | givesUp, repeats | noLoss | givesUp, repeats}},
		{"apply-to-musterd", changeServer(false), [3]ending{repeats | givesUp, repeats | noLoss | givesUp, repeats}},
		{"reset-data", resetWith(false), [3]ending{repeats}},
		{"reset-data-etcd", resetWith(true), [3]ending{repeats}},
		{"restore" + begunByRelease, restoreTo(false, false), [3]ending{1: noLoss | hostReturns | givesUp}},
		{"restore-etcd" + begunByRelease, restoreTo(true, true), [3]ending{1: noLoss | givesUp | allReboot}},
		{"remove", func(e *episode) []string {
			e.install()
			return []string{"remove", e.machines[2].name}
		}, [3]ending{noLoss | oneLost | givesUp}},
		{"keep-etcd", func(e *episode) []string {
			e.etcd, e.dataDir = true, "/var/lib/etcd"
			e.installOldEtcd()
			return []string{"adopt", "--yes"}
		}, [3]ending{noLoss | givesUp}},
		{"adopt", func(e *episode) []string {
			e.installOldEtcd()
			return []string{"adopt", "--yes"}
		}, [3]ending{losses | givesUp}},
		{"undo", func(e *episode) []string {
			e.installOldEtcd()
			e.mustRun("adopt", "--yes")
			e.write(e.machines)
			return []string{"adopt", "--undo", "--yes"}
		}, [3]ending{losses}},
		{"rotate-ca", func(e *episode) []string {
			e.install()
			return []string{"certs", "rotate-ca"}
		}, [3]ending{losses}},
		{"replace", func(e *episode) []string {
			e.install()
			e.empty(accident{victims: []int{2}})
			e.settle(e.machines[:2])
			return []string{"replace", e.machines[2].name}
		}, [3]ending{losses}},
		{"exchange", func(e *episode) []string { // adds a member, and removes a healthy one
			e.install()
			e.leftBehind, e.machines[2] = []*machine{e.machines[2]}, e.newMachine("controller-3", nil)
			e.writeInventory()
			return []string{"apply"}
		}, [3]ending{losses}},
	}
}

// lose destroys machines. Their successors get the same addresses in half of the cases.
func (e *episode) lose(victims ...int) {
	e.destroy(accident{victims: victims, variant: []string{sameAddress, ""}[e.seed%2]})
}

// change is a line of the JSON output. count numbers the changes of its step.
type change struct {
	Kind, Step, Host, Text string
	count                  int
}

func (c change) String() string {
	return fmt.Sprintf("%s-%d", strings.ReplaceAll(c.Step, " ", "-"), c.count)
}

// killPoints returns the last change of each step. It adds those after which the hosts or the members differ in what decides
// the next run: each change of the step members, and the end of the first host in the steps of a switch.
func killPoints(changes []change) (points []change) {
	switching := []string{"put aside", "start", "finish", "give back", "forget", "take over"}
	for i, c := range changes {
		later := changes[i+1:]
		endsRun := len(later) == 0 || later[0].Step != c.Step
		endsHost := endsRun || later[0].Host != c.Host
		// One host can take several steps before the next host begins.
		repeats := slices.ContainsFunc(later, func(next change) bool { return next.Step == c.Step && next.Host > c.Host })
		isFirst := !slices.ContainsFunc(changes[:i], func(before change) bool { return before.Step == c.Step && before.Host != c.Host })
		switch {
		case c.Step == "members":
		case c.Step == "put aside" && c.Host == "controller-1" && strings.Contains(c.Text, restore.AsideMark): // it has no data now
		case slices.Contains(switching, c.Step) && endsHost && isFirst:
		case endsRun && !repeats:
		default:
			continue
		}
		points = append(points, c)
	}
	return points
}

// runUpTo runs an operation on one host at a time, kills it after a change, and returns the changes that it has reported.
func (e *episode) runUpTo(last change, args []string) (changes []change) {
	flags := confirmation(args)
	if slices.Contains(flags, "--yes-lose-writes") {
		refused := e.muster(args...)
		e.model.announced = e.model.required().within(e.model.announcedIn(refused.text, e.writesOn))
		flags = append(flags, namedFlags(refused)...)
	}
	e.note("muster %s", strings.Join(args, " "))
	if args[0] == "reset" || slices.Equal(args[:min(2, len(args))], []string{"apply", "--yes-outage"}) { // they promise to keep every write
		defer e.client.keepWriting()()
	}
	cmd := exec.CommandContext(e.t.Context(), e.programs.muster, slices.Concat(args, flags, []string{"-o", "json", "--concurrency", "1"})...)
	cmd.Dir, cmd.SysProcAttr = e.workstation.dir, &syscall.SysProcAttr{Setpgid: true}
	cmd.Env = append(strings.Fields(testenv.Thrifty), "HOME="+cmd.Dir, "TMPDIR="+filepath.Join(e.dir, "tmp"))
	var failure strings.Builder
	cmd.Stderr = &failure
	output, err := cmd.StdoutPipe()
	e.must(err)
	e.must(cmd.Start())
	counts, killed := map[string]int{}, false
	for lines := bufio.NewScanner(output); lines.Scan(); {
		var c change
		e.noteWayBack(lines.Text())
		if json.Unmarshal(lines.Bytes(), &c) != nil || c.Kind != "changed" {
			continue
		}
		counts[c.Step]++
		c.count = counts[c.Step]
		if changes = append(changes, c); c.String() == last.String() {
			killed = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) == nil
		}
		fmt.Fprintln(&e.transcript, c, c.Host, c.Text)
	}
	if err := cmd.Wait(); err != nil && !killed {
		e.fail(brokenDrill, "%v: %s", err, &failure)
	}
	if killed != (last.Step != "") {
		e.fail(brokenDrill, "the operation has no change %v", last)
	}
	e.note("  the last change is %v: %s", changes[len(changes)-1], changes[len(changes)-1].Text)
	return changes
}

// TestUnfinished kills each operation after each step that changes something. The client writes if it can,
// and then one of the endings follows.
func TestUnfinished(t *testing.T) {
	present := preparePrograms(t, *programsFlag)
	operations, random := resumables(), randomtest.New(t)
	var released programs
	if *releasedFlag != "" {
		released = preparePrograms(t, *releasedFlag)
	} else {
		operations = slices.DeleteFunc(operations, func(o resumable) bool { return strings.HasSuffix(o.name, begunByRelease) })
	}
	choice := random.IntN(1 << 20)
	if !*everyKillFlag {
		operations = []resumable{operations[0], operations[1+random.IntN(len(operations)-1)]}
	}
	free := make(chan struct{}, *parallelFlag)
	play := func(t *testing.T, o resumable, do func(*episode)) {
		first := present
		if strings.HasSuffix(o.name, begunByRelease) {
			first = released
		}
		free <- struct{}{}
		t.Cleanup(func() { <-free })
		e := newEpisode(t, plan{members: 3, seed: uint64(crc32.ChecksumIEEE([]byte(t.Name())))}, first)
		defer e.report()
		do(e)
	}
	inParallel(t, operations, func(o resumable) string { return o.name }, func(t *testing.T, o resumable) {
		tier.Shard(t)
		var cases []killCase
		t.Run("whole", func(t *testing.T) {
			play(t, o, func(e *episode) { cases = killCases(o, e.runUpTo(change{}, o.prepare(e))) })
		})
		if !*everyKillFlag && len(cases) > 0 {
			drawn := cases[choice%len(cases)].name
			cases = slices.DeleteFunc(cases, func(c killCase) bool { return c.name != drawn && c.name != "verify-6,majority" })
		}
		inParallel(t, cases, func(c killCase) string { return c.name }, func(t *testing.T, c killCase) {
			play(t, o, func(e *episode) {
				args := o.prepare(e)
				changes := e.runUpTo(c.after, args)
				reached := progress{
					putAside:   hasStep(changes, "put aside"),
					reversible: e.programs == present && !hasStep(changes, "start"),
				}
				if e.programs != present && !reached.putAside {
					// The release offers a way back before it stops etcd. The old cluster can still return and take writes.
					e.wayBack = ""
				}
				e.programs = present
				e.afterKill(args, c.ending, reached)
				t.Logf("repaired after %v", time.Since(e.began).Round(time.Second))
			})
		})
	})
}

// inParallel runs subtests without the limit of -test.parallel: episodes wait most of the time.
func inParallel[T any](t *testing.T, all []T, name func(T) string, run func(*testing.T, T)) {
	var running sync.WaitGroup
	for _, one := range all {
		running.Go(func() { t.Run(name(one), func(t *testing.T) { run(t, one) }) })
	}
	running.Wait()
}

type killCase struct {
	name   string
	after  change
	ending ending
}

func hasStep(changes []change, step string) bool {
	return slices.ContainsFunc(changes, func(c change) bool { return c.Step == step })
}

// killCases has the ending repeats after each change, and the others at the kill points.
func killCases(o resumable, changes []change) (cases []killCase) {
	part, points := 0, killPoints(changes)
	// After these steps the hosts differ from the step before in nothing that the server, the release or the way back depends on.
	routine := []string{"certificates", "account", "directories", "files", "snapshot", "unit", "data directory", "backups"}
	for _, c := range changes {
		switch {
		case o.endings[1] == 0:
		case c.Step == "stop" && !strings.HasPrefix(o.name, "recover") && !strings.HasPrefix(o.name, "apply"), c.Step == "put aside":
			// Those two stop the members to read their data
			part = 1
		case c.Step == "verify":
			part = 2
		}
		for i, name := range endingNames {
			e := ending(1 << i)
			isBasic := e <= majorityLost && !strings.Contains(o.name, "etcd") && !strings.HasSuffix(o.name, begunByRelease)
			isDue := e == repeats || (slices.Contains(points, c) && (isBasic || !slices.Contains(routine, c.Step)))
			if o.endings[part]&e != 0 && isDue {
				cases = append(cases, killCase{c.String() + "," + name, c, e})
			}
		}
	}
	return cases
}

// finishMove answers the question of status whether a member is meant to leave.
func (e *episode) finishMove() {
	for range maxSteps {
		s := e.status()
		f, needsMachine := s.first(), slices.ContainsFunc(s.Findings, func(f finding) bool { return f.Needs == "machine" })
		if needsMachine && e.provide("machine") == provided {
			continue
		}
		if f.Code != "members-differ" || f.Needs != "inventory" || !strings.Contains(f.Remedy, "muster apply") {
			return
		}
		e.note("muster status: %s", describe(f))
		r := e.runNamed("muster apply")
		if next := commandIn(hints(r.text), nil); r.code != 0 && next != nil {
			e.note("  %s", r.problem())
			r = e.runNamed("muster " + strings.Join(next, " "))
		}
		if r.code != 0 {
			e.note("  %s", r.problem())
		}
	}
}

// runNamed runs a command that must lose nothing.
func (e *episode) runNamed(command string) result {
	args := strings.Fields(command)[1:]
	if args[0] == "adopt" {
		args = append(args, "--yes")
	}
	e.note("%s", command)
	r := e.confirmed(args...)
	if warning := lossWarning.FindString(r.text); warning != "" {
		e.fail(needlessLoss, "%s", warning)
	}
	return r
}

func (e *episode) checkTidy() {
	for _, m := range e.machines {
		for _, pattern := range []string{"etc/muster/restore.*", "var/lib/muster*.restor*", "var/lib/.muster-new-*"} {
			if left, _ := filepath.Glob(m.path(pattern)); len(left) > 0 {
				e.fail(noWayOut, "status names no unfinished operation, but %q are left", left)
			}
		}
	}
}
