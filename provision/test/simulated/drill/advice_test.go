//go:build linux

package drill

import (
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// disagreement is the first half of check 7. It says how doctor or plan differ from a finding of status.
func (r *repair) disagreement(f finding) string {
	var doctor status
	json.Unmarshal(r.muster("doctor", "-o", "json").stdout, &doctor)
	if first := doctor.first(); f.Code != "not-installed" && (first.Next != f.Next || first.Needs != f.Needs) {
		return fmt.Sprintf("status: %s; doctor: %s", describe(f), describe(first))
	}
	plan := r.muster("plan")
	lines := strings.Split(strings.TrimSpace(cmp.Or(hints(plan.text), plan.text)), "\n") // the two outputs arrive in any order
	last := lines[len(lines)-1]
	switch command := strings.Fields(f.Next)[1]; {
	case plan.code != 1 && !slices.Contains([]string{"recover", "restore"}, command):
	case plan.code == 1 && command != "apply" && f.Needs != "backup-store" && strings.Contains(last, f.Next):
	case plan.code == 1 && command == "apply" && partialPlan.MatchString(plan.text):
	case plan.code == 1 && f.Needs == "backup-store" && strings.Contains(last, "check the backup location"):
	default:
		return fmt.Sprintf("status: %s; plan exits with %d: %s", describe(f), plan.code, last)
	}
	return ""
}

// partialPlan has changes for the other hosts while one is away. Its exit code is 1.
var partialPlan = regexp.MustCompile(`changes? on \d+ hosts? now; the plan is incomplete`)

var removalLine = regexp.MustCompile(`removed the member (\S+) \(\w+ at https://([\d.]+):`)

// followFinding runs the command of a finding, with the second half of check 7, and check 8.
func (r *repair) followFinding(f finding, args []string) {
	if r.followed == f {
		r.fail(cmp.Or(r.refusal, noProgress), "%s", describe(f))
	}
	healthy := r.healthyMachines()
	outcome := r.attempt(args)
	if strings.Contains(hints(outcome.text), "the same command with --new-ca") { // a question: the key may be kept elsewhere
		outcome = r.attempt(append(args, "--new-ca"))
	}
	r.checkNoneRemoved(healthy, outcome)
	// The cluster can change between two commands. A refusal counts if status then says the same.
	if r.followed, r.refusal = f, ""; outcome.killed || outcome.uncommitted {
		r.followed = finding{}
	} else if outcome.code != 0 && outcome.changes == 0 {
		r.refusal = adviceRefused
	}
}

func (e *episode) healthyMachines() []*machine {
	return slices.DeleteFunc(e.client.serving(e.machines), func(m *machine) bool { return !m.hasSoundData() })
}

func (e *episode) checkNoneRemoved(healthy []*machine, outcome result) {
	for _, removed := range removalLine.FindAllStringSubmatch(outcome.text, -1) {
		if slices.ContainsFunc(healthy, func(m *machine) bool { return m.address == removed[2] }) {
			e.fail(healthyRemoved, "%s", removed[1])
		}
	}
}

var offeredCommand = regexp.MustCompile(`muster (?:recover --from|restore --history|restore) (\S+)(?: --at \S+)?`)

// choose returns the command that keeps most, of those that a finding offers. Only the operator knows
// which writes matter.
func (r *repair) choose(f finding) string {
	next, most := f.Next, -1
	sources := r.sources()
	for _, offer := range offeredCommand.FindAllStringSubmatch(f.Remedy, -1) {
		for _, s := range sources {
			if kept := len(s.writes.within(r.model.required())); strings.HasSuffix(s.name, offer[1]) && kept > most {
				next, most = offer[0], kept
			}
		}
	}
	return next
}
