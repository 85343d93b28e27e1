//go:build linux

package drill

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// verdict is a kind of failure. Its number is that of the check in docs/development/testing.md.
type verdict string

const (
	membersDiffer   verdict = "1 healthy, but the members differ"
	silentLoss      verdict = "1 healthy, but writes are lost"
	notServing      verdict = "1 healthy, but it does not work"
	noWayOut        verdict = "2 no way to a healthy cluster"
	wrongDemand     verdict = "2 wrong demand"
	needlessLoss    verdict = "2 needless loss"
	revisionReused  verdict = "3 one revision with two contents"
	wrongBackup     verdict = "4 the backup does not restore"
	lastCopy        verdict = "5 last copy deleted"
	otherChanged    verdict = "6 the other cluster was changed"
	adviceDiffers   verdict = "7 the commands disagree"
	adviceRefused   verdict = "7 the suggested command refuses"
	healthyRemoved  verdict = "8 a healthy member is removed"
	noProgress      verdict = "8 suggested twice without progress"
	quorumTaken     verdict = "9 a command takes the quorum"
	calledDead      verdict = "10 a cluster that serves is called dead"
	workBlocked     verdict = "11 an absent host blocks the work"
	checkoutsDiffer verdict = "12 a fresh clone and the workstation disagree"
	brokenDrill     verdict = "the episode could not be played"
)

// episode is one cluster from its installation to its repair.
type episode struct {
	plan
	t        *testing.T
	programs programs
	dir      string
	began    time.Time

	network     string     // the first three numbers of all addresses
	addresses   int        // how many are used
	machines    []*machine // of the inventory
	leftBehind  []*machine // replaced in the inventory, but not destroyed
	all         []*machine
	workstation workstation
	store       *store // nil without a continuous backup
	model       *model
	client      *client
	// other is the second cluster; nil if there is none.
	other   *otherCluster
	dataDir string
	// clientPKI has the certificates of the client, if they are those of an etcd that is adopted.
	clientPKI string

	// commits are the states of the repository. jobsRun counts the jobs of the plan that are used up, and
	// lostCommits those whose certificates were lost since the cluster was healthy.
	commits              []string
	jobsRun, lostCommits int

	// killAfter is after how many changes the next command is killed; 0 for never.
	killAfter int
	// changesServer is set while the inventory has another server than the one that was installed.
	changesServer bool
	// oldWrites are those of the cluster that an interrupted restore replaces, and wayBack the snapshot that muster has printed last.
	oldWrites set
	wayBack   string
	// forked is set when the data has got a second history.
	forked bool
	// intact is set while only obstacles have come up since the cluster was healthy, and hindered while they last.
	intact, hindered bool

	script     []string
	transcript strings.Builder
	verdicts   []verdict
}

func newEpisode(t *testing.T, p plan, programs programs) *episode {
	e := &episode{plan: p, t: t, programs: programs, dir: t.TempDir(), began: time.Now(), model: newModel(), dataDir: "/var/lib/muster"}
	e.network = fmt.Sprintf("127.%d.%d", 1+rand.IntN(250), rand.IntN(250))
	e.client = &client{model: e.model}
	t.Cleanup(func() {
		e.client.use(nil)
		for _, m := range e.all {
			m.discard()
		}
	})
	return e
}

func (e *episode) play() {
	e.install()
	e.intact = true
	for _, a := range e.accidents {
		e.note("ACCIDENT: %v", a)
		e.intact = e.intact && slices.ContainsFunc(obstacleKinds(), func(k kind) bool { return k.name == a.name })
		a.cause(e, a)
		if serving := e.settle(e.machines); a.writes {
			e.write(serving)
		}
		if a.repair && (!e.repair() || !e.bootLeftBehind()) {
			break
		}
	}
	e.removeObstacles()
	e.checkBackups()
	e.checkOther()
}

// install creates the cluster, with writes before and after everything that can be returned to.
func (e *episode) install() {
	e.createWorkstation()
	if e.continuous {
		e.store = startStore(e)
	}
	for i := range e.members {
		e.machines = append(e.machines, e.newMachine(fmt.Sprintf("controller-%d", i), nil))
	}
	e.writeInventory()
	e.mustRun("apply", "--yes")
	e.model.seenByWorkstation()
	e.write(e.machines)
	if e.snapshot {
		e.mustRun("backup")
		e.must(copyTree(e.workstation.snapshots()[0], e.savedSnapshot()))
		e.write(e.machines)
	}
	if e.scheduled {
		if output, code := e.machines[int(e.seed)%e.members].host.Console(e.t.Context(), "systemctl start musterd-backup.service"); code != 0 {
			e.fail(wrongBackup, "the scheduled snapshot fails: %s", output)
		}
	}
	if e.mistake.cause != nil {
		e.note("MISTAKE: %v", e.mistake)
		e.mistake.cause(e, e.mistake)
	}
	if e.has("data set back") || e.has(imagesDiffer) {
		for i, m := range e.machines {
			if e.has(imagesDiffer) && i > 0 {
				e.write(e.machines)
			}
			m.saveImage()
		}
	}
	e.write(e.machines)
	if len(e.model.required()) == 0 {
		e.fail(brokenDrill, "the new cluster has acknowledged no write")
	}
	if e.continuous && !within(time.Minute, func() bool { return len(e.model.required().without(e.store.writes())) == 0 }) {
		e.fail(wrongBackup, "the continuous backup of the new cluster does not get its writes")
	}
	if e.seed%2 == 0 {
		e.status()
	}
}

// savedSnapshot is a snapshot that only the operator knows of.
func (e *episode) savedSnapshot() string { return filepath.Join(e.dir, "saved.db") }

// settleTime is how long members get to start and to elect a leader.
const settleTime = 4 * time.Second

// settle waits until the members of the running machines serve, and returns those that do.
func (e *episode) settle(machines []*machine) (serving []*machine) {
	running := slices.DeleteFunc(slices.Clone(machines), func(m *machine) bool { return !m.on() || !exists(m.path("etc/muster")) })
	within(settleTime, func() bool {
		serving = e.client.serving(running)
		return len(serving) == len(running)
	})
	return serving
}

// write sends a few writes, and at least one to each machine.
func (e *episode) write(to []*machine) {
	if len(to) == 0 {
		return
	}
	var acknowledged []int
	for i := range max(4, len(to)) {
		if id, ok := e.client.put(e.t.Context(), to[i%len(to)].endpoint()); ok {
			acknowledged = append(acknowledged, id)
		}
	}
	e.note("client: writes %v are acknowledged", setOf(acknowledged...))
}

// within polls until done returns true, and reports whether it did. The last attempt begins after
// the limit, because on a busy machine one attempt can take all the time.
func within(limit time.Duration, done func() bool) bool {
	deadline := time.Now().Add(limit)
	for pause := 100 * time.Millisecond; ; pause = min(2*pause, limit/10) {
		late := time.Now().After(deadline)
		if done() {
			return true
		}
		if late {
			return false
		}
		<-time.After(pause)
	}
}

// note adds a line to the script, unless it repeats the last one.
func (e *episode) note(format string, args ...any) {
	line := strings.ReplaceAll(fmt.Sprintf(format, args...), e.dir+"/", "")
	fmt.Fprintf(&e.transcript, "## %s %s\n", time.Now().Format("15:04:05.000"), line)
	if len(e.script) == 0 || !strings.HasSuffix(e.script[len(e.script)-1], line) {
		e.script = append(e.script, fmt.Sprintf("%3.0fs %s", time.Since(e.began).Seconds(), line))
	}
}

func (e *episode) record(v verdict, format string, args ...any) {
	e.note("FAILED: %s: %s", v, fmt.Sprintf(format, args...))
	e.verdicts = append(e.verdicts, v)
}

// fail ends the episode.
func (e *episode) fail(v verdict, format string, args ...any) {
	e.record(v, format, args...)
	e.t.FailNow()
}

func (e *episode) must(err error) {
	if err != nil {
		e.fail(brokenDrill, "%v", err)
	}
}

// report prints the script of a failed or repeated episode, and returns its verdicts.
func (e *episode) report() []verdict {
	if conflict := e.model.firstConflict(); conflict != "" {
		e.record(revisionReused, "%s", conflict)
	}
	if len(e.verdicts) == 0 {
		if *seedsFlag != "" {
			e.t.Log(strings.Join(e.script, "\n"))
		}
		return nil
	}
	e.t.Errorf("seed %d (%v)\n%s", e.seed, e.plan, strings.Join(e.script, "\n"))
	if *logsFlag != "" {
		for _, m := range e.all {
			journal, _ := os.ReadFile(filepath.Join(m.dir, "journal", "musterd.service.log"))
			fmt.Fprintf(&e.transcript, "## journal of %s at %s\n%s", m.name, m.address, journal)
		}
		os.MkdirAll(*logsFlag, 0o755)
		if err := os.WriteFile(filepath.Join(*logsFlag, fmt.Sprintf("%d.log", e.seed)), []byte(e.transcript.String()), 0o644); err != nil {
			e.t.Error(err)
		}
	}
	return e.verdicts
}
