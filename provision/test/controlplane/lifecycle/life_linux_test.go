package lifecycle

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/semaphore"
	"golang.org/x/sys/unix"

	"muster/provision/test/support/testenv/realhost"
)

var (
	kubernetes = flag.String("life.kubernetes", "", "directory with kubelet, kube-apiserver and kube-controller-manager")
	released   = flag.String("life.released", "", "directory with the programs of the last release")
	firstSeed  = flag.Uint64("life.seed", 0, "first seed; 0 draws one")
	seedCount  = flag.Uint64("life.count", 20, "number of consecutive seeds")
	seedList   = flag.String("life.seeds", "", "seeds with commas between them, instead of consecutive ones")
	jobList    = flag.String("life.jobs", "", "jobs with commas between them, instead of those that a seed chooses")
	logs       = flag.String("life.logs", "", "directory for the log of each seed")
	ownSeed    = flag.Uint64("life.run", 0, "run this seed in this process")
)

// summary begins the lines of a seed's log that are also printed.
const summary = "== "

// membersPerProcessor limits the seeds that run at once. More members starve, and cause elections and outages.
const membersPerProcessor = 10

// TestLife takes clusters under Kubernetes through routine jobs. Each seed has a process and a network of its own.
func TestLife(t *testing.T) {
	if *kubernetes == "" {
		t.Skip("make test-life runs it")
	}
	if *ownSeed != 0 && *networks {
		liveOnNetwork(t, *ownSeed)
		return
	}
	if *ownSeed != 0 {
		live(t, *ownSeed)
		return
	}
	if err := os.MkdirAll(*logs, 0o755); err != nil {
		t.Fatal(err)
	}
	capacity := int64(membersPerProcessor * runtime.NumCPU())
	running := semaphore.NewWeighted(capacity)
	for _, seed := range seeds(t) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			if !*networks {
				members := min(capacity, int64(planWithFlags(seed).mostMembers()))
				if err := running.Acquire(t.Context(), members); err != nil {
					t.Fatal(err)
				}
				defer running.Release(members)
			}
			log, err := os.Create(filepath.Join(*logs, fmt.Sprint(seed, ".log")))
			if err != nil {
				t.Fatal(err)
			}
			defer log.Close()
			cmd := realhost.Apart(t.Context(), "-test.run=^TestLife$", "-test.v", fmt.Sprint("-life.run=", seed))
			cmd.Stdout, cmd.Stderr = log, log
			failure := runWithSlack(cmd)
			text, err := os.ReadFile(log.Name())
			report := ""
			for line := range strings.Lines(string(text)) {
				if rest, ok := strings.CutPrefix(line, summary); ok {
					report += rest
				}
			}
			t.Log("\n" + report)
			if failure != nil || err != nil {
				t.Errorf("read %s; LIFE_SEEDS=%d repeats it", log.Name(), seed)
			}
		})
	}
}

// runWithSlack lets the kernel delay the timers of all processes of a seed a little, and so combine their
// wake-ups. That saves about a third of the processor time of idle members.
func runWithSlack(cmd *exec.Cmd) error {
	const slack = 4 * time.Millisecond
	runtime.LockOSThread() // a child inherits the slack of its thread, which ends with the subtest
	if err := unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(slack), 0, 0, 0); err != nil {
		return fmt.Errorf("set the slack of timers: %w", err)
	}
	return cmd.Run()
}

func commaList(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == ',' })
}

func seeds(t *testing.T) (all []uint64) {
	for _, word := range commaList(*seedList) {
		seed, err := strconv.ParseUint(word, 10, 64)
		if err != nil || seed == 0 {
			t.Fatalf("the seed %q is not a positive number", word)
		}
		all = append(all, seed)
	}
	if len(all) > 0 {
		return all
	}
	first := *firstSeed
	if first == 0 {
		first = 1 + rand.Uint64N(1e6)
	}
	for i := range *seedCount {
		all = append(all, first+i)
	}
	return all
}

func planWithFlags(seed uint64) plan {
	p := planOf(seed)
	if *jobList != "" {
		p.jobs = commaList(*jobList)
		if p.released && p.jobs[0] != upgrade {
			p.jobs = slices.Insert(p.jobs, 0, upgrade)
		}
	}
	return p
}

func live(t *testing.T, seed uint64) {
	p := planWithFlags(seed)
	fmt.Printf(summary+"seed %d: %v\n", seed, p)
	if !p.possible() || slices.ContainsFunc(p.jobs, func(job string) bool { return !slices.Contains(allJobs, job) }) {
		fmt.Printf(summary+"this cluster cannot do these jobs; the jobs are %v\n", allJobs)
		t.FailNow()
	}
	l := newLife(t, p, seed)
	l.step("install", l.install)
	for _, job := range p.jobs {
		l.step(job, func() { l.doAndCheck(job) })
	}
}

// step prints a line of the summary, also if the step ends the test.
func (l *life) step(name string, run func()) {
	began := time.Now()
	l.logf("step %s", name)
	defer func() {
		verdict := map[bool]string{true: "FAILED", false: "ok"}[l.t.Failed()]
		fmt.Printf(summary+"%-13s %-6s %3.0f s, members: %d, longest outage: %.1f s\n",
			name, verdict, time.Since(began).Seconds(), len(l.controllers), l.longestOutage().Seconds())
		l.outage = 0
	}()
	run()
}

func (l *life) logf(format string, args ...any) {
	fmt.Println(time.Now().Format("15:04:05.000"), strings.TrimSpace(fmt.Sprintf(format, args...)))
}

// fatalf ends the life. The first line of the message is part of the summary.
func (l *life) fatalf(format string, args ...any) {
	l.t.Helper()
	fmt.Println(summary + fmt.Sprintf(format, args...))
	l.t.FailNow()
}

func (l *life) check(err error) {
	l.t.Helper()
	if err != nil {
		l.fatalf("%v", err)
	}
}

// within repeats a check until it holds.
func (l *life) within(patience time.Duration, check func() error) {
	l.t.Helper()
	for deadline := time.Now().Add(patience); ; <-time.After(time.Second) {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			l.fatalf("after %v: %v", patience, err)
		}
	}
}
