package collector

import (
	_ "embed"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode"

	"muster/provision/base/section"
	"muster/provision/internal/etcd/etcdconfig"
	"muster/provision/internal/host/hostdata"
)

// Process is an etcd, or a part of Kubernetes' control plane, that runs on a host.
type Process struct {
	PID, Name string
	// Counts is the verdict of hostdata.StarterFunctions. A process that does not count may be named, but
	// muster must not signal it or open a file that it names. Unless it is InEngine, nothing else is known.
	Counts bool
	// InEngine reports a container of Docker or another engine.
	InEngine bool
	// Unit is the service that exists to run this process, and Pod the UID of its static pod.
	Unit, Pod string

	Started             time.Time
	Program, WorkingDir string
	// Command is the first word of the command line. Control characters in the words are escaped.
	Command     string
	Arguments   []string
	HostNetwork bool

	// Only ReadRunning reads the rest. Flags are those of the arguments and of etcd's variables.
	Flags etcdconfig.Flags
	// UnitText has the files of the unit, and BoundBy the units that cannot run without it.
	UnitText string
	BoundBy  []string
	// Transient reports a unit of systemd-run, which is gone when it stops.
	Transient bool
}

// processFunctions print sections whose subject is the ID of a process.
//
//	print_process DIR NAME    fails for a process of which only the ID and the name are printed
//	print_command DIR         its command line and its start
var processFunctions = hostdata.StarterFunctions + processSource

//go:embed scripts/process.sh
var processSource string

// processesIn leaves out those that have ended while they were read.
func processesIn(sections section.List) (all []Process) {
	for _, pid := range sections.Named("process").Subjects() {
		fields := map[string]string{"pid": pid}
		for _, s := range sections.About(pid) {
			fields[s.Name] = strings.TrimSuffix(s.Output, "\n")
		}
		if fields["starter"] == "" || fields["cmdline"] != "" {
			all = append(all, parseProcess(fields))
		}
	}
	return all
}

func parseProcess(fields map[string]string) Process {
	words := wordsIn(fields["cmdline"])
	p := Process{
		PID: fields["pid"], Name: oneLine(fields["process"]), Started: startOf(fields["stat"], fields["boot"]),
		Program: oneLine(strings.TrimSuffix(fields["exe"], " (deleted)")), WorkingDir: oneLine(fields["cwd"]),
		Command: words[0], Arguments: words[1:], Flags: etcdconfig.Of(words[1:], wordsIn(fields["environ"])),
		UnitText: fields["unit-text"], BoundBy: strings.Fields(fields["bound-by"]), Transient: fields["transient"] == "yes",
	}
	_, p.Counts = fields["counts"]
	_, p.HostNetwork = fields["host-network"]
	switch kind, name, _ := strings.Cut(fields["starter"], " "); kind {
	case hostdata.ByUnit:
		p.Unit = name
	case hostdata.ByPod:
		p.Pod = name
	case hostdata.ByEngine:
		p.InEngine = true
	}
	return p
}

func wordsIn(file string) []string {
	words := strings.Split(strings.TrimSuffix(file, "\x00"), "\x00")
	for i, word := range words {
		words[i] = oneLine(word)
	}
	return words
}

// oneLine keeps a text from adding lines or colors to a message.
func oneLine(text string) string {
	if !strings.ContainsFunc(text, unicode.IsControl) {
		return text
	}
	quoted := strconv.Quote(text)
	return quoted[1 : len(quoted)-1]
}

// startOf returns zero if the time is unknown. The name in stat can have spaces and parentheses.
func startOf(stat, bootLine string) time.Time {
	const startField, ticksPerSecond = 19, 100 // proc(5), counted behind the name
	fields := strings.Fields(stat[strings.LastIndex(stat, ")")+1:])
	if len(fields) <= startField {
		return time.Time{}
	}
	var boot, ticks int64
	if _, err := fmt.Sscanf(bootLine+" "+fields[startField], "btime %d %d", &boot, &ticks); err != nil {
		return time.Time{}
	}
	return time.Unix(boot, 0).Add(time.Duration(ticks) * (time.Second / ticksPerSecond))
}
