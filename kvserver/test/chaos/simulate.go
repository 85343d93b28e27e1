package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"text/tabwriter"
	"time"
)

const (
	// simulatedPlantTime is the processor time in which a planted bug must be found.
	simulatedPlantTime = 5 * time.Minute
	// violatedCode is the exit code of a simulation that has found a violation. One that panics has 2.
	violatedCode = 3
)

// simulate builds the tests with the tag simulation, because only a test can have simulated time, and runs them.
func simulate(ctx context.Context, o options) (err error) {
	if o.dir == "" {
		o.dir = memoryDir()
	}
	if o.dir, err = os.MkdirTemp(o.dir, "muster-simulation-"); err != nil {
		return fmt.Errorf("create the working directory: %w", err)
	}
	programs, err := os.MkdirTemp("", "muster-simulation-") // /dev/shm may forbid programs
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(programs)) }()
	fmt.Printf("seed %d, in %s\n", o.seed, o.dir)
	s := &simulations{options: o, program: filepath.Join(programs, "simulation")}
	if o.plants {
		err = s.findPlants(ctx)
	} else {
		err = s.buildAndRun(ctx)
	}
	if err != nil {
		return fmt.Errorf("%w; the logs are in %s", err, o.dir)
	}
	return os.RemoveAll(o.dir)
}

// memoryDir returns a directory in memory if there is one with room, and otherwise the empty string.
func memoryDir() string {
	const dir, needed = "/dev/shm", 4 << 30
	var found syscall.Statfs_t
	if syscall.Statfs(dir, &found) != nil || found.Bavail*uint64(found.Bsize) < needed {
		return ""
	}
	return dir
}

// simulations runs each cluster in a process of its own, because the goroutines of a killed member never end.
type simulations struct {
	options
	program string
	used    time.Duration // processor time
}

func (s *simulations) buildAndRun(ctx context.Context) error {
	build := exec.CommandContext(ctx, "go", "test", "-c", "-vet=off", "-trimpath", "-ldflags", "-s -w -checklinkname=0", "-tags", "grpcnotrace,simulation,"+s.tags, "-o", s.program)
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	build.Stdout, build.Stderr = os.Stdout, os.Stderr
	if err := build.Run(); err != nil {
		return fmt.Errorf("build the simulation (run this command in kvserver/test/chaos): %w", err)
	}
	s.used = 0
	defer func() { fmt.Printf("%v of processor time\n", s.used.Round(time.Second)) }()
	if s.life > 0 {
		return s.run(ctx, "TestLife", "-life", s.life.String())
	}
	var failed []error
	clusters := 0
	for first := s.episode - s.episode%clusterAge; first < s.episode+s.episodes; first += clusterAge {
		if s.used >= s.time || len(failed) >= s.failures {
			break
		}
		clusters++
		// The timeout is real time: it ends a simulation whose clock stands still.
		if err := s.run(ctx, "TestEpisodes", "-test.timeout", "1h", "-episode", fmt.Sprint(first), "-faults", s.only); err != nil {
			failed = append(failed, fmt.Errorf("cluster of episode %d: %w", first, err))
		}
	}
	fmt.Printf("\nseed %d, %d clusters of %d episodes, %d failed\n", s.seed, clusters, clusterAge, len(failed))
	return errors.Join(failed...)
}

func (s *simulations) run(ctx context.Context, test string, arguments ...string) error {
	command := exec.CommandContext(ctx, s.program, append(arguments, "-test.run", test, "-seed", fmt.Sprint(s.seed), "-dir", s.dir)...)
	// No proxy and no keys of the user get in. More threads would mostly wake each other.
	command.Env = []string{"PATH=" + os.Getenv("PATH"), "GOMAXPROCS=1", "GOGC=200"}
	command.Stdout, command.Stderr = os.Stdout, os.Stderr
	err := command.Run()
	state := command.ProcessState
	if state == nil {
		return err
	}
	s.used += state.UserTime() + state.SystemTime()
	switch state.ExitCode() {
	case 0:
		return nil
	case violatedCode:
		return errViolated
	}
	return fmt.Errorf("the simulation has ended with %v", state)
}

func (s *simulations) findPlants(ctx context.Context) error {
	const unlimited = 1 << 20
	s.failures, s.episodes, s.time = 1, unlimited, min(s.time, simulatedPlantTime)
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "\ntag\tresult\tprocessor time")
	var missed []string
	dir := s.dir
	for _, tag := range s.chosenPlants() {
		fmt.Printf("\n%s\n", tag)
		s.tags, s.dir = tag, filepath.Join(dir, tag)
		result := "found"
		if err := s.buildAndRun(ctx); !errors.Is(err, errViolated) {
			missed, result = append(missed, tag), "not found"
			if err != nil {
				result = err.Error()
			}
		}
		fmt.Fprintf(table, "%s\t%s\t%v\n", tag, result, s.used.Round(time.Second))
	}
	if err := table.Flush(); err != nil || len(missed) == 0 {
		return err
	}
	return fmt.Errorf("%w: %s", errUnnoticed, strings.Join(missed, ", "))
}
