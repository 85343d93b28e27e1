package simulated

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
)

// ErrUnknownCommand is in the error of Close if a script has called, or looked for, a command that the simulator does not
// know. Scripts tolerate the lack of many commands, so the test would otherwise pass without running their branches.
var ErrUnknownCommand = errors.New("scripts have called commands that are not simulated")

// Command is a call of a tool or an installed program. A builtin of the shell, such as echo or command -v, is none.
type Command struct {
	// Name is the first word, as the script has written it.
	Name string
	Args []string
}

// String joins the words by spaces.
func (c Command) String() string { return strings.Join(append([]string{c.Name}, c.Args...), " ") }

// RecordCommands records the commands of all scripts until stop is called, which returns them in the order of their starts.
// Those of one pipeline start in any order. A command that another one runs, as sudo or timeout do, is listed after that one.
func (h *Host) RecordCommands() (stop func() []Command) {
	l, recorded := h.commands, new([]Command)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.recordings = append(l.recordings, recorded)
	return func() []Command {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.recordings = slices.DeleteFunc(l.recordings, func(r *[]Command) bool { return r == recorded })
		return *recorded
	}
}

// commandLog is what the scripts of a host have called.
type commandLog struct {
	mu         sync.Mutex
	recordings []*[]Command
	unknown    map[string]bool
}

func (l *commandLog) record(c Command) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range l.recordings {
		*r = append(*r, c)
	}
}

// noteMissing remembers a command that a script has not found, unless the host lacks it on purpose.
func (h *Host) noteMissing(name string) {
	_, removed := tools()[name]
	// Whether a program is installed at a path is the state of the host, and no gap in the simulator.
	isPath := strings.Contains(name, "/")
	if h.lenient || removed || isPath || isOptional(name) || slices.Contains(h.faults.get().MissingCommands, name) {
		return
	}
	h.commands.mu.Lock()
	defer h.commands.mu.Unlock()
	if h.commands.unknown == nil {
		h.commands.unknown = map[string]bool{}
	}
	h.commands.unknown[name] = true
}

// unknownCommands returns an error that names them, or nil.
func (h *Host) unknownCommands() error {
	h.commands.mu.Lock()
	defer h.commands.mu.Unlock()
	if len(h.commands.unknown) == 0 {
		return nil
	}
	return fmt.Errorf("simulated host %s: %w: %s (add a tool to provision/simulated/tools.go, or set Faults.MissingCommands)",
		h.name, ErrUnknownCommand, strings.Join(slices.Sorted(maps.Keys(h.commands.unknown)), ", "))
}
