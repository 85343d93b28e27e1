//go:build linux

package drill

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"muster/kvserver/test/support/randomtest"
)

var (
	episodesFlag = flag.Int("drill.episodes", 0, "number of episodes, with consecutive seeds (default the fixed seeds)")
	seedFlag     = flag.Uint64("drill.seed", 0, "seed of the first of these episodes (default random)")
	seedsFlag    = flag.String("drill.seeds", "", "run the episodes with these seeds, separated by commas")
	programsFlag = flag.String("drill.programs", "", "directory with muster, musterd and musterctl (default built from the checkout)")
	parallelFlag = flag.Int("drill.parallel", 4*runtime.NumCPU(), "number of episodes that run at the same time")
	releasedFlag = flag.String("drill.released", "", "directory with the programs of the last release, for TestUpgrade")
	evidenceFlag = flag.String("drill.evidence", "", "directory for the debug logs of muster status, which have its evidence")
	logsFlag     = flag.String("drill.logs", "", "directory for the output of all commands and members of failed episodes")
)

// fixedSeeds run in every go test.
var fixedSeeds = []uint64{3100185, 6, 11, 45, 48, 74, 84, 93, 99, 159, 183, 265, 1340, 1748, 1769, 2142, 2175, 6912, 700103, 800090, 800188, 900232, 1400039}

// namespaceVariable is set for the process that has its own mount namespace.
const namespaceVariable = "MUSTER_DRILL_NAMESPACE"

// TestMain runs the tests in a mount namespace, if the system allows one. The disks of the
// hosts are mounted there, and disappear with the process.
func TestMain(m *testing.M) {
	if os.Getenv(namespaceVariable) != "" {
		os.Exit(m.Run())
	}
	runtime.LockOSThread() // Pdeathsig is sent when the thread ends
	child := exec.Command("/proc/self/exe", os.Args[1:]...)
	child.Env = append(os.Environ(), namespaceVariable+"=1", "GOGC=400")
	child.Stdout, child.Stderr = os.Stdout, os.Stderr
	child.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL}
	if os.Getuid() != 0 {
		child.SysProcAttr.Cloneflags = syscall.CLONE_NEWUSER
		child.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}}
		child.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}}
	}
	var exit *exec.ExitError
	if err := child.Run(); errors.As(err, &exit) {
		os.Exit(1)
	} else if err != nil {
		os.Exit(m.Run())
	}
}

func TestDrill(t *testing.T) {
	seeds := chosenSeeds(t)
	programs := preparePrograms(t, *programsFlag)
	var (
		mu      sync.Mutex
		failed  = map[verdict][]string{}
		running sync.WaitGroup
	)
	free := make(chan struct{}, *parallelFlag)
	for _, seed := range seeds {
		free <- struct{}{}
		running.Go(func() {
			defer func() { <-free }()
			t.Run(fmt.Sprint(seed), func(t *testing.T) {
				e := newEpisode(t, planOf(seed), programs)
				defer func() {
					mu.Lock()
					defer mu.Unlock()
					for _, v := range e.report() {
						failed[v] = append(failed[v], fmt.Sprint(seed))
					}
				}()
				e.play()
			})
		})
	}
	running.Wait()
	for _, v := range slices.Sorted(maps.Keys(failed)) {
		t.Logf("%s: %d of %d episodes; make drill DRILL_SEEDS=%s", v, len(failed[v]), len(seeds), strings.Join(failed[v], ","))
	}
}

func chosenSeeds(t *testing.T) (seeds []uint64) {
	for _, word := range strings.Fields(strings.ReplaceAll(*seedsFlag, ",", " ")) {
		seed, err := strconv.ParseUint(word, 10, 64)
		if err != nil {
			t.Fatalf("-drill.seeds: %v", err)
		}
		seeds = append(seeds, seed)
	}
	if len(seeds) > 0 {
		return seeds
	}
	if *episodesFlag == 0 {
		return slices.Concat(slices.Sorted(maps.Keys(writtenPlans())), fixedSeeds) // 9909 waits longest, so it must not start last
	}
	first := *seedFlag
	if first == 0 {
		first = firstWithObstacles + randomtest.Seed(t)
	}
	if first < firstWithObstacles {
		t.Logf("the seeds below %d have no obstacles and no scheduled snapshots", firstWithObstacles)
	}
	t.Logf("%d episodes from seed %d", *episodesFlag, first)
	for i := range uint64(*episodesFlag) {
		seeds = append(seeds, first+i)
	}
	return seeds
}

func TestFixedSeedsCoverEveryAccident(t *testing.T) {
	seen, sizes := map[string]bool{}, map[int]bool{}
	for _, seed := range slices.Concat(fixedSeeds, slices.Collect(maps.Keys(writtenPlans()))) {
		p := planOf(seed)
		sizes[p.members], seen[p.mistake.name] = true, true
		for _, a := range p.accidents {
			seen[a.name] = true
		}
	}
	for _, k := range slices.Concat(kinds(), laterKinds(), mistakeKinds(), obstacleKinds()) {
		if !seen[k.name] {
			t.Errorf("no fixed seed has the accident %q", k.name)
		}
	}
	if len(sizes) != 3 {
		t.Errorf("the fixed seeds have only clusters of %v members", slices.Sorted(maps.Keys(sizes)))
	}
}
