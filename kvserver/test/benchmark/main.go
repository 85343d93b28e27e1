// Command benchmark measures musterd, its last release and etcd side by side on this machine, in
// turn and under the same load, and prints one table of ratios. Single requests
// come from etcd's own benchmark tool, and from a client that leaves more of the
// processor time to the server.
//
// It is a module of its own so that nothing it needs reaches the product.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/kvserver/test/benchmark/kubeload"
	"muster/kvserver/test/benchmark/neighbours"
	"muster/kvserver/test/benchmark/turns"
)

// options is what the command line sets.
type options struct {
	members, keys, parts  string
	rounds                int
	puts                  int
	ranges                int
	single                int
	workDir               string
	musterd, only         string
	sick                  string
	rows, more, page      string
	kills, pods           int
	phase, syncDelay      time.Duration
	roundTrip             time.Duration
	musterdFlags          string
	against, released     string
	gib, noisyKeys        int
	valueBytes, turnovers int
}

const mostMembers = 9

func main() {
	var o options
	flag.StringVar(&o.members, "members", "1,3", "cluster sizes, separated by commas")
	flag.StringVar(&o.parts, "parts", scoreboard,
		"what to measure, separated by commas; there are also requests, rewrites, deletions, neighbours, growth, idle, lists, bulk, upkeep, "+
			"backup-check, size, recovery, large-deletion, capacity and reboot-lists, which need root, sick, which needs strace, "+
			"and faults, which like outages needs root, ip and iptables")
	flag.StringVar(&o.rows, "rows", "", "measure only the rows of the default parts that have this text before their colon or comma")
	flag.StringVar(&o.more, "more-rows", "", "add the measurements in this file to the table")
	flag.StringVar(&o.page, "page", "", "also write the table into this page of the manual")
	flag.IntVar(&o.rounds, "rounds", 1, "number of measurements; the table shows the medians")
	flag.IntVar(&o.single, "puts-alone", 8000, "puts of the one client")
	flag.IntVar(&o.puts, "puts", 100_000, "puts of 1000 clients")
	flag.IntVar(&o.ranges, "ranges", 150_000, "linearizable ranges of 1000 clients")
	flag.StringVar(&o.keys, "keys", "100000,1000000,5000000", "numbers of keys in the parts growth, upkeep and capacity, separated by commas")
	flag.IntVar(&o.valueBytes, "value-bytes", valueSize, "size of a value in the part capacity")
	flag.IntVar(&o.turnovers, "turnovers", 0, "how often the part capacity finally writes all keys again")
	flag.StringVar(&o.workDir, "dir", "", "directory for data and binaries (default a temporary one, removed at the end)")
	flag.StringVar(&o.musterd, "musterd", "", "musterd binary (default: built from this checkout)")
	flag.StringVar(&o.only, "only", "", "measure only these of etcd, released and musterd, separated by commas")
	flag.IntVar(&o.kills, "kills", 3, "how often the part outages kills the leader, and how often it cuts its host off")
	flag.StringVar(&o.sick, "sick", "", "measure only the faults of the part sick that have this text in their name")
	flag.IntVar(&o.pods, "pods", 15_000, "number of Pods in the parts apiserver and reboot-lists")
	flag.DurationVar(&o.phase, "phase", 30*time.Second, "length of each of its three phases")
	flag.DurationVar(&o.syncDelay, "sync-delay", 0, "make each sync of a member take this much longer; needs strace")
	flag.DurationVar(&o.roundTrip, "round-trip", 0, "make a round trip between two members take this much longer")
	flag.StringVar(&o.musterdFlags, "musterd-flags", "", "more flags for musterd, separated by spaces")
	flag.StringVar(&o.against, "against", "", "compare musterd with a variant of itself in place of etcd: the flags of that variant, separated by spaces")
	flag.StringVar(&o.released, "released", "", "also compare musterd with this binary of another release")
	flag.IntVar(&o.gib, "gib", 1, "size of the store in the parts size and recovery, in GiB")
	flag.IntVar(&o.noisyKeys, "noisy-keys", 100_000,
		"number of keys of the noisy clients in the parts neighbours and compaction; at least 10000")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, o); err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		stop()
		os.Exit(1) //nolint:forbidigo // main
	}
}

func run(ctx context.Context, o options) error {
	dir := o.workDir
	if dir == "" {
		var err error
		if dir, err = os.MkdirTemp("", "muster-benchmark-"); err != nil {
			return fmt.Errorf("create the working directory: %w", err)
		}
		defer func() { _ = os.RemoveAll(dir) }()
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("create the working directory: %w", err)
	}
	tools, err := build(ctx, dir, o.musterd)
	if err != nil {
		return err
	}
	tools.reference.roundTrip, tools.muster.roundTrip = o.roundTrip, o.roundTrip
	tools.muster.flags = slices.Concat(tools.muster.flags, []string{"--compress-raft-log"}, strings.Fields(o.musterdFlags)) // as muster init sets it
	if o.syncDelay > 0 {
		tools.reference.under = delaySyncs(o.syncDelay)
		tools.muster.under = tools.reference.under
	}
	if o.against != "" {
		tools.reference = tools.muster
		tools.reference.name, tools.reference.flags = "variant", slices.Concat(tools.muster.flags, strings.Fields(o.against))
	}
	kinds := []kind{tools.reference, tools.muster}
	if released := tools.muster; o.released != "" {
		released.name, released.binary = "released", o.released
		kinds = slices.Insert(kinds, 1, released)
	}
	kinds = slices.DeleteFunc(kinds, func(k kind) bool { return o.only != "" && !slices.Contains(strings.Split(o.only, ","), k.name) })
	var references []string
	for _, k := range kinds {
		if k.name != tools.muster.name {
			references = append(references, k.name)
		}
	}
	sizes, err := numbers("members", o.members, mostMembers)
	if err != nil {
		return err
	}
	keys, err := numbers("keys", o.keys, 100_000_000)
	if err != nil {
		return err
	}
	results, growth := table{new([]*row), references}, table{new([]*row), references}
	everything, zones := table{new([]*row), references}, table{new([]*row), references}
	wideStep := func(name string, version2 bool) step {
		return step{name, func(k kind, pass func() error) error {
			return o.measureWide(ctx, tools.dir, k, version2, everything, pass)
		}}
	}
	with := func(size int, measure func(context.Context, *cluster, *clientv3.Client, table, func() error) error) func(kind, func() error) error {
		return func(k kind, pass func() error) (err error) {
			c, err := startCluster(ctx, tools.dir, k, size)
			if err != nil {
				return err
			}
			defer func() { err = errors.Join(err, c.stop()) }()
			client, err := connect(c.endpoints()...)
			if err != nil {
				return err
			}
			defer func() { _ = client.Close() }()
			return measure(ctx, c, client, results, pass)
		}
	}
	rewritten := step{"rewritten keys", with(3, measureRewrites)}
	steps := map[string][]step{
		"faults":  {{"faults", func(k kind, _ func() error) error { return measureFaults(ctx, tools, k, results) }}},
		"outages": {{"outages", func(k kind, _ func() error) error { return o.measureOutages(ctx, tools, k, results) }}},
		"store": {{"Pods with scattered names", func(k kind, pass func() error) error {
			return o.measureStore(ctx, tools, k, results, pass)
		}}},
		"reboot": {{"a reboot", func(k kind, pass func() error) error { return o.measureReboot(ctx, tools.dir, k, results, pass) }}},
		"reboot-lists": {{"lists after a reboot", func(k kind, pass func() error) error {
			return o.measureColdLists(ctx, tools.dir, k, results, pass)
		}}},
		"wide":           {wideStep("every request", false), wideStep("every request of version 2", true)},
		"compaction":     {{"a large compaction", with(3, o.measureCompaction)}},
		"sick":           sickSteps(ctx, tools.dir, o.sick, results),
		"zones":          o.zoneSteps(ctx, tools.dir, zones),
		"rewrites":       {rewritten, rewritten},
		"deletions":      {{"deleted keys", with(1, measureDeletions)}},
		"apiserver":      {{fmt.Sprintf("Kubernetes, Pods compress to %.0f%%", 100*kubeload.CompressedShare()), with(3, o.measureKubernetes)}},
		"neighbours":     {{"noisy neighbours", with(3, o.measureNeighbours)}},
		"bulk":           {{"bulk writes", with(1, o.measureBulk)}},
		"backup-check":   {{"check of the backup", with(1, measureBackupCheck)}},
		"idle":           {{"idle members", with(3, o.measureIdle)}},
		"lists":          {{"Kubernetes with lists", with(3, o.measureLists)}},
		"large-deletion": {{"a large deletion", with(1, measureLargeDeletion)}},
		"size":           {{"a large store", func(k kind, _ func() error) error { return o.measureLargeStore(ctx, tools.dir, k, results) }}},
		"recovery": {{"hash, snapshot and restore", func(k kind, _ func() error) error {
			return o.measureRecovery(ctx, tools, k, results)
		}}},
		"growth": {{"growth", func(k kind, _ func() error) error { return measureGrowth(ctx, tools.dir, k, keys, growth) }}},
	}
	for _, size := range sizes {
		steps["requests"] = append(steps["requests"], step{fmt.Sprintf("requests, %d member(s)", size), func(k kind, pass func() error) error { return measureRequests(ctx, tools, k, size, o, results, pass) }})
	}
	for _, count := range keys {
		steps["upkeep"] = append(steps["upkeep"], step{fmt.Sprintf("upkeep of %d keys", count), func(k kind, _ func() error) error {
			return o.measureUpkeep(ctx, tools.dir, k, count, results)
		}})
		for _, size := range sizes {
			title := fmt.Sprintf("%d keys on %d member(s)", count, size)
			steps["capacity"] = append(steps["capacity"], step{title, func(k kind, _ func() error) error {
				return o.measureCapacity(ctx, tools.dir, k, size, count, results)
			}})
		}
	}
	rowsOf := map[string][]string{
		"apiserver": kubernetesRows, "store": storeRows, "compaction": {"beside " + neighbours.InBackground}, "outages": outageRows,
		"reboot": {rebootRows}, "zones": zoneRows(),
	}
	begun := time.Now()
	for round := range o.rounds {
		for part := range strings.SplitSeq(o.parts, ",") {
			if steps[part] == nil {
				return fmt.Errorf("-parts %q: there is no part %q; write some of %s", o.parts, part, strings.Join(slices.Sorted(maps.Keys(steps)), ","))
			}
			if !o.wants(rowsOf[part]...) && o.parts != "wide" { // alone, it selects among its own rows
				continue
			}
			for i, step := range steps[part] {
				var measurements []func(func() error) error
				for turn := range kinds {
					kind := kinds[(round+i+turn)%len(kinds)] // each is first in turn: a machine gets warm, and disks fill up
					measurements = append(measurements, func(pass func() error) error {
						fmt.Fprintf(os.Stderr, "%6.1fs  round %d  %s  %s\n", time.Since(begun).Seconds(), round+1, step.name, kind.name)
						if err := step.measure(kind, pass); err != nil {
							return fmt.Errorf("%s, %s: %w", step.name, kind.name, err)
						}
						return nil
					})
				}
				if err := turns.Run(measurements...); err != nil {
					return err
				}
			}
		}
	}
	fmt.Fprintf(os.Stderr, "%6.1fs  done\n", time.Since(begun).Seconds())
	if o.more != "" {
		if err := results.addFile(o.more); err != nil {
			return err
		}
	}
	if len(*results.rows)+len(*growth.rows)+len(*everything.rows)+len(*zones.rows) == 0 {
		return fmt.Errorf("-rows %q and -only %q select nothing; docs/performance.md has the names of the rows", o.rows, o.only)
	}
	everything.sortWorstFirst()
	for _, t := range []struct {
		table
		inPage string
		write  func(io.Writer) error
	}{
		{results, "table", results.besideEtcd().print},
		{zones, "table of zones", zones.printZones},
		{everything, "summary", everything.printSummary},
	} {
		if len(*t.rows) == 0 {
			continue
		}
		if err := t.print(os.Stdout); err != nil {
			return err
		}
		if o.page != "" {
			if err := writeInto(o.page, t.inPage, t.write); err != nil {
				return err
			}
		}
	}
	if len(*growth.rows) == 0 {
		return nil
	}
	return growth.printGrowth(os.Stdout, keys)
}

// delaySyncs returns a command that runs a program in its own process, and stops it only at syncs.
func delaySyncs(delay time.Duration) []string {
	const calls = "fsync,fdatasync"
	return []string{
		"strace", "--daemonize", "--follow-forks", "--seccomp-bpf", "--output=/dev/null",
		"--trace=" + calls, fmt.Sprintf("--inject=%s:delay_exit=%d", calls, delay.Microseconds()),
	}
}

// step is a measurement of one server. It calls pass to let the other server continue with its own.
type step struct {
	name    string
	measure func(k kind, pass func() error) error
}

func numbers(name, list string, most int) (found []int, err error) {
	for _, text := range strings.Split(list, ",") {
		n, err := strconv.Atoi(text)
		if err != nil || n < 1 || n > most {
			return nil, fmt.Errorf("-%s %q: write numbers from 1 to %d, as in 1,3", name, list, most)
		}
		found = append(found, n)
	}
	return found, nil
}

// kind is one of the servers.
type kind struct {
	name, binary string
	flags        []string
	under        []string      // begins the command line
	quota        int           // bytes
	roundTrip    time.Duration // added between the members
}

// tools are the programs of a run, built from the versions that go.mod pins.
type tools struct {
	reference, muster  kind
	benchmark, etcdutl string
	dir                string
	cert, key          string
}

func build(ctx context.Context, dir, musterd string) (tools, error) {
	t := tools{dir: dir, benchmark: filepath.Join(dir, "benchmark"), etcdutl: filepath.Join(dir, "etcdutl")}
	var err error
	if t.cert, t.key, err = saveIdentity(dir); err != nil {
		return t, err
	}
	t.reference = kind{name: "etcd", binary: filepath.Join(dir, "etcd"), flags: mutualTLS(t.cert, t.key), quota: 8 << 30}
	t.muster = t.reference
	t.muster.name, t.muster.binary = "musterd", filepath.Join(dir, "musterd")
	type target struct{ output, from, pkg string }
	targets := []target{
		{t.benchmark, ".", "go.etcd.io/etcd/v3/tools/benchmark"},
		{t.reference.binary, ".", "go.etcd.io/etcd/server/v3"},
		{t.etcdutl, "../../..", "go.etcd.io/etcd/etcdutl/v3"},
	}
	if musterd != "" {
		t.muster.binary = musterd
	} else {
		targets = append(targets, target{t.muster.binary, "../../..", "./cmd/musterd"})
	}
	for _, target := range targets {
		if err := compile(ctx, target.output, target.from, target.pkg); err != nil {
			return t, err
		}
	}
	return t, nil
}

func compile(ctx context.Context, program, from, pkg string) error {
	command := exec.CommandContext(ctx, "go", "build", "-trimpath", "-buildvcs=false", "-ldflags", "-s -w", "-o", program, pkg)
	command.Dir = from
	command.Env = append(os.Environ(), "CGO_ENABLED=0")
	if output, err := command.CombinedOutput(); err != nil {
		return fmt.Errorf("build %s (run this command in kvserver/test/benchmark): %w\n%s", pkg, err, output)
	}
	return nil
}

var errMemberDied = errors.New("a member exited during the measurement")
