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
	"strings"
	"sync"
	"syscall"
	"testing"

	"muster/kvserver/test/support/tier"
)

var (
	episodesFlag = flag.Int("drill.episodes", 0, "number of episodes, with consecutive seeds (default a sample of the fixed seeds)")
	fixedFlag    = flag.Bool("drill.fixed", false, "run all fixed seeds instead of a sample")
	etcdFlag     = flag.Bool("drill.etcd", false, "give the random episodes etcd as the server")
	seedFlag     = flag.Uint64("drill.seed", 0, "seed of the first of these episodes (default random)")
	seedsFlag    = flag.String("drill.seeds", "", "run the episodes with these seeds, separated by commas")
	programsFlag = flag.String("drill.programs", "", "directory with muster, musterd and musterctl (default built from the checkout)")
	parallelFlag = flag.Int("drill.parallel", 4*runtime.NumCPU(), "number of episodes that run at the same time")
	releasedFlag = flag.String("drill.released", "", "directory with the programs of the last release, for TestUpgrade and TestUnfinished")
	evidenceFlag = flag.String("drill.evidence", "", "directory for the debug logs of muster status, which have its evidence")
	logsFlag     = flag.String("drill.logs", "", "directory for the output of all commands and members of failed episodes")
)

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
				tier.Shard(t)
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
