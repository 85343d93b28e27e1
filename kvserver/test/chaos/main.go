// Command chaos looks for faults of musterd: it runs clusters of real processes,
// breaks them in ways that follow from a seed, and checks what clients were told
// meanwhile. DESIGN.md says how.
//
// It is a module of its own so that nothing it needs reaches the product.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"muster/kvserver/test/chaos/clock"
	"muster/kvserver/test/chaos/disk"
	"muster/kvserver/test/chaos/faults"
	"muster/kvserver/test/chaos/liveness"
	"muster/kvserver/test/chaos/report"
)

// options is what the command line sets.
type options struct {
	time     time.Duration
	seed     uint64
	episode  int
	musterd  string
	other    string
	dir      string
	tags     string
	failures int
	disks    bool
	only     string
	plants   bool
	plant    string
	calm     bool
	simulate bool
	episodes int
	life     time.Duration
}

func main() {
	var o options
	flag.DurationVar(&o.time, "time", 30*time.Minute, "start no new episode after this time")
	flag.Uint64Var(&o.seed, "seed", 0, "seed of the random faults and requests; 0 uses the current time")
	flag.IntVar(&o.episode, "episode", 0, "number of the first episode")
	flag.StringVar(&o.musterd, "musterd", "", "musterd binary (default: built from this checkout)")
	flag.StringVar(&o.other, "other-musterd", "", "binaries of earlier releases, the oldest last, separated by commas; the members of every second cluster change between the releases")
	flag.StringVar(&o.tags, "tags", "lagging_dispatcher", "build tags for musterd")
	flag.StringVar(&o.dir, "dir", "", "directory for the data, and for logs and data of failed episodes (default a temporary directory)")
	flag.IntVar(&o.failures, "failures", 3, "stop after this many failed episodes")
	flag.StringVar(&o.only, "faults", "", "run only these kinds of faults, separated by commas")
	flag.BoolVar(&o.plants, "plants", false, "run musterd with each planted bug until a check finds it")
	flag.StringVar(&o.plant, "plant", "", "with -plants: only the bug with this build tag")
	flag.BoolVar(&o.calm, "calm", false, "cause no faults, and report every election as a violation")
	flag.BoolVar(&o.simulate, "simulate", false, "run the members in simulated time; -time is then processor time")
	flag.IntVar(&o.episodes, "episodes", 300, "with -simulate: number of episodes")
	flag.DurationVar(&o.life, "life", 0, "with -simulate: run one cluster for this simulated time, in place of episodes")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := apart(ctx, !o.simulate, func() error { return run(ctx, o) }); err != nil {
		if ended := (*exec.ExitError)(nil); !errors.As(err, &ended) { // which has said why
			fmt.Fprintln(os.Stderr, "error:", err)
		}
		stop()
		os.Exit(1) //nolint:forbidigo // main
	}
}

var errViolated = errors.New("the checks found violations")

func run(ctx context.Context, o options) error {
	if o.seed == 0 {
		o.seed = uint64(time.Now().Unix())
	}
	if o.plant != "" && !slices.Contains(plants, o.plant) {
		return fmt.Errorf("-plant %s: the planted bugs are %s", o.plant, strings.Join(plants, ", "))
	}
	if o.simulate {
		return simulate(ctx, o)
	}
	if err := o.makeDir(); err != nil {
		return err
	}
	kinds, err := o.kinds()
	if err != nil {
		return err
	}
	if o.plants {
		return findPlants(ctx, o, kinds)
	}
	if o.musterd == "" {
		o.musterd = filepath.Join(o.dir, "musterd")
		if err := build(ctx, o.musterd, o.tags); err != nil {
			return err
		}
	}
	fmt.Printf("seed %d, in %s\n", o.seed, o.dir)
	work := func() (*report.Run, error) { return episodes(ctx, o, kinds) }
	if o.calm {
		work = func() (*report.Run, error) { return calmEpisodes(ctx, o) }
	}
	results, err := work()
	results.Print(os.Stdout)
	switch {
	case results.Failed():
		return errors.Join(errViolated, err)
	case err != nil && ctx.Err() == nil:
		return err
	}
	return errors.Join(err, os.RemoveAll(o.dir))
}

// kinds are the faults that this machine and the options allow. It notes whether
// members can have disks of their own.
func (o *options) kinds() ([]faults.Kind, error) {
	kinds := slices.Concat(faults.Process(), faults.Network(), faults.Members(), faults.Lasting(), faults.Newcomers())
	if o.other != "" {
		kinds = append(kinds, faults.Releases()...)
	}
	if err := disk.Probe(o.dir); err != nil {
		fmt.Printf("skipped power losses and disk faults, which need FUSE and permission to mount: %v\n", err)
	} else {
		o.disks = true
		kinds = slices.Concat(kinds, faults.Storage(), faults.LastingStorage())
	}
	if err := clock.Probe(); err != nil {
		fmt.Printf("skipped clock steps: %v\n", err)
	} else {
		kinds = append(kinds, faults.Clock()...)
	}
	return o.chosen(kinds)
}

func (o *options) chosen(kinds []faults.Kind) ([]faults.Kind, error) {
	if o.only == "" {
		return kinds, nil
	}
	names := strings.Split(o.only, ",")
	kinds = slices.DeleteFunc(kinds, func(kind faults.Kind) bool { return !slices.Contains(names, kind.Name) })
	if len(kinds) < len(names) {
		return nil, fmt.Errorf("-faults %s: some kinds are unknown, or not supported on this machine", o.only)
	}
	return kinds, nil
}

// episodes goes from one episode to the next until the time is over or enough of
// them have failed.
func episodes(ctx context.Context, o options, kinds []faults.Kind) (results *report.Run, err error) {
	s := &stage{options: o, kinds: kinds, exits: map[string]int{}}
	s.epilogue, results = s.checkSpace, report.NewRun(o.seed)
	if s.clock, err = liveness.StartClock(o.dir); err != nil {
		return results, err
	}
	defer func() {
		results.Responsive = s.clock.Now()
		err = errors.Join(err, s.clock.Stop())
	}()
	begun := time.Now()
	for number := o.episode; time.Since(begun) < o.time && results.Failures() < o.failures; number++ {
		e, err := s.play(ctx, number)
		if err != nil {
			return results, err
		}
		results.Add(e)
	}
	return results, s.discard()
}

func (o *options) makeDir() error {
	if o.dir == "" {
		dir, err := os.MkdirTemp("", "muster-chaos-")
		if err != nil {
			return fmt.Errorf("create the working directory: %w", err)
		}
		o.dir = dir
	}
	if err := os.MkdirAll(o.dir, 0o700); err != nil {
		return fmt.Errorf("create the working directory: %w", err)
	}
	return onDisk(o.dir)
}

// tmpfs is the type of Linux' memory file system in statfs(2).
const tmpfs = 0x01021994

// onDisk refuses a memory file system: what goes wrong only while a disk is
// waited for would never be seen.
func onDisk(dir string) error {
	var found syscall.Statfs_t
	if err := syscall.Statfs(dir, &found); err != nil {
		return fmt.Errorf("read the file system type of %s: %w", dir, err)
	}
	if found.Type == tmpfs {
		return fmt.Errorf("%s is in memory: pass a directory on a disk with -dir or TMPDIR", dir)
	}
	return nil
}

func build(ctx context.Context, path, tags string) error {
	command := exec.CommandContext(ctx, "go", "build", "-trimpath", "-ldflags", "-s -w", "-tags", "grpcnotrace,"+tags, "-o", path, "./cmd/musterd")
	command.Dir = filepath.Join("..", "..", "..")
	command.Env = append(os.Environ(), "CGO_ENABLED=0")
	if output, err := command.CombinedOutput(); err != nil {
		return fmt.Errorf("build musterd (run this command in kvserver/test/chaos): %w\n%s", err, output)
	}
	return nil
}
