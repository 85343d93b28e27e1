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
	"muster/provision/internal/test/testenv"
)

var (
	everyKillFlag = flag.Bool("drill.every-kill", false, "let TestUnfinished take all cases instead of a sample")
	killedFlag    = flag.String("drill.killed", "", "directory with the programs of a release, which TestUnfinished runs up to the kill")
)

// resumable is an operation that can be killed. prepare creates its situation, and returns its arguments.
type resumable struct {
	name    string
	prepare func(*episode) []string
}

func resumables() []resumable {
	return []resumable{
		{"restore", func(e *episode) []string {
			e.snapshot, e.forked = true, true
			e.install()
			return []string{"restore", e.savedSnapshot()}
		}},
		{"recover", func(e *episode) []string {
			e.install()
			e.destroy(accident{victims: []int{1, 2}})
			e.replaceLostMachines()
			return []string{"recover"}
		}},
		{"adopt", func(e *episode) []string {
			e.installOldEtcd()
			return []string{"adopt", "--yes"}
		}},
		{"undo", func(e *episode) []string {
			e.installOldEtcd()
			e.mustRun("adopt", "--yes")
			e.write(e.machines)
			return []string{"adopt", "--undo", "--yes"}
		}},
		{"rotate-ca", func(e *episode) []string {
			e.install()
			return []string{"certs", "rotate-ca"}
		}},
		{"replace", func(e *episode) []string {
			e.install()
			e.empty(accident{victims: []int{2}})
			e.settle(e.machines[:2])
			return []string{"replace", e.machines[2].name}
		}},
		{"exchange", func(e *episode) []string { // adds a member, and removes a healthy one
			e.install()
			e.leftBehind, e.machines[2] = []*machine{e.machines[2]}, e.newMachine("controller-3", nil)
			e.writeInventory()
			return []string{"apply"}
		}},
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
// the next run: each change of the member list, and the end of the first host in the steps of a switch.
func killPoints(changes []change) (points []change) {
	switching := []string{"put aside", "start", "finish", "give back", "forget"}
	for i, c := range changes {
		later := changes[i+1:]
		endsRun := len(later) == 0 || later[0].Step != c.Step
		endsHost := endsRun || later[0].Host != c.Host
		// One host can take several steps before the next host begins.
		repeats := slices.ContainsFunc(later, func(next change) bool { return next.Step == c.Step && next.Host > c.Host })
		isFirst := !slices.ContainsFunc(changes[:i], func(before change) bool { return before.Step == c.Step && before.Host != c.Host })
		switch {
		case c.Step == "members" && !strings.HasPrefix(c.Text, "wrote"):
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
		e.model.announced = e.model.required().within(e.model.announcedIn(e.muster(args...).text, e.writesOn))
	}
	e.note("muster %s", strings.Join(args, " "))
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
// and then no host, one host or a majority is lost.
func TestUnfinished(t *testing.T) {
	present := preparePrograms(t, *programsFlag)
	first := present
	if *killedFlag != "" {
		first = preparePrograms(t, *killedFlag)
	}
	operations, random := resumables(), randomtest.New(t)
	choice := random.IntN(1 << 20)
	if !*everyKillFlag {
		operations = []resumable{operations[0], operations[1+random.IntN(len(operations)-1)]}
	}
	free := make(chan struct{}, *parallelFlag)
	play := func(t *testing.T, do func(*episode)) {
		free <- struct{}{}
		t.Cleanup(func() { <-free })
		e := newEpisode(t, plan{members: 3, seed: uint64(crc32.ChecksumIEEE([]byte(t.Name())))}, first)
		defer e.report()
		do(e)
	}
	inParallel(t, operations, func(o resumable) string { return o.name }, func(t *testing.T, o resumable) {
		var cases []killCase
		t.Run("whole", func(t *testing.T) {
			play(t, func(e *episode) { cases = killCases(killPoints(e.runUpTo(change{}, o.prepare(e)))) })
		})
		if !*everyKillFlag && len(cases) > 0 {
			drawn := cases[choice%len(cases)].name
			cases = slices.DeleteFunc(cases, func(c killCase) bool { return c.name != drawn && c.name != "verify-6,majority" })
		}
		inParallel(t, cases, func(c killCase) string { return c.name }, func(t *testing.T, c killCase) {
			play(t, func(e *episode) {
				e.runUpTo(c.after, o.prepare(e))
				e.programs = present
				e.afterKill(c.victims)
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
	name    string
	after   change
	victims []int
}

// killCases loses the second host alone, because a recovery has its only data on the first, and the third may be the new one.
func killCases(points []change) (cases []killCase) {
	for _, c := range points {
		name := c.String()
		cases = append(cases, killCase{name + ",none", c, nil}, killCase{name + ",one", c, []int{1}}, killCase{name + ",majority", c, []int{1, 2}})
	}
	return cases
}

func (e *episode) afterKill(victims []int) {
	e.write(e.settle(e.machines))
	if len(victims) > 0 {
		e.note("ACCIDENT: the hosts %v are destroyed", victims)
		e.client.serving(e.machines[:1]) // the survivor has all writes
		e.lose(victims...)
	}
	if e.clientPKI != "" && !e.settleAdoption() {
		return
	}
	if len(e.leftBehind) > 0 {
		e.finishMove()
	}
	for range maxSteps {
		if !e.repair() {
			e.fail(noWayOut, "a host has the data, but the cluster cannot be repaired")
		}
		findings := e.status().Findings
		at := slices.IndexFunc(findings, func(f finding) bool { return strings.HasSuffix(f.Code, "unfinished") })
		if at < 0 {
			e.checkTidy()
			return
		}
		e.note("muster status: %s", describe(findings[at]))
		if r := e.runNamed(findings[at].Next); r.code != 0 {
			e.fail(adviceRefused, "%s", r.problem())
		}
	}
	e.fail(noProgress, "the operation stays unfinished")
}

// finishMove answers the question of status whether a member is meant to leave.
func (e *episode) finishMove() {
	for range maxSteps {
		s := e.status()
		f, needsMachine := s.first(), slices.ContainsFunc(s.Findings, func(f finding) bool { return f.Needs == "machine" })
		if needsMachine && e.provide("machine") == provided {
			continue
		}
		if !strings.Contains(f.Remedy, "muster apply takes them") {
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
	r := e.muster(slices.Concat(args, confirmation(args))...)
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
