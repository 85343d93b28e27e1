package inventory

import (
	"fmt"
	"slices"
	"strings"
)

// Hook is a command that runs on the workstation before or after an operation.
type Hook struct {
	// On is when the command runs: before- or after-, followed by connect (to
	// each host), host (before its first change, and after the operation),
	// upgrade (of the binaries of a host), apply, replace, restore, reset,
	// backup or certs.
	On string `yaml:"on,omitempty" json:"on,omitempty"`
	// Run is a command for sh. It runs in the directory of the inventory. The
	// environment variables MUSTER_* describe the operation.
	Run Script `yaml:"run,omitempty" json:"run,omitempty"`
}

// Script is a shell command. The shell expands its variables, not muster.
type Script string

// hookSubjects are what a hook can be before or after.
func hookSubjects() []string {
	return []string{"connect", "host", "upgrade", "apply", "replace", "restore", "reset", "backup", "certs"}
}

// Moments are all values of Hook.On.
func Moments() []string {
	var all []string
	for _, s := range hookSubjects() {
		all = append(all, "before-"+s, "after-"+s)
	}
	return all
}

func (d *document) checkHooks(hooks []Hook) {
	for i, h := range hooks {
		field := element("hooks", i)
		if d.bad[field] {
			continue
		}
		on, run := join(field, "on"), join(field, "run")
		switch {
		case d.bad[on]:
		case h.On == "":
			d.problem(on, "is missing", "write when to run the command, such as on: before-apply")
		case !slices.Contains(Moments(), h.On):
			d.problem(on, fmt.Sprintf("%q is not a hook event", printable(h.On)), "write before- or after-, followed by one of "+strings.Join(hookSubjects(), ", "))
		}
		if h.Run == "" && !d.bad[run] {
			d.problem(run, "is missing", "write the command to run")
		}
	}
}
