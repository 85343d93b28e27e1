package test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"muster/cmd/muster/internal/operation"
	"muster/provision/plan"
)

// pair is a command with two risks at once.
type pair struct {
	name  string
	hosts int
	cause func(*scene)
	args  string
	// flags accept one risk each.
	flags [2]string
}

func pairs() []pair {
	backup := func(s *scene) { s.mustRun("backup") }
	newHost := func(s *scene) { s.sh(0, "systemctl stop musterd"); s.use(1, 2) }
	monitoring := func(s *scene) { s.mustRun("monitoring", "prometheus") }
	return []pair{
		{name: "new hosts, and a newer snapshot", hosts: 2, args: "restore old.db", flags: [2]string{yesLose, accept + "newer-data"},
			cause: both(func(s *scene) { s.use(0, 1) }, installed(saveOld, backup, newHost))},
		{name: "a newer snapshot, and an unreadable state file", hosts: 1, args: "restore old.db",
			flags: [2]string{accept + "newer-data", accept + "evidence-missing"},
			cause: installed(saveOld, backup, (*scene).loseData, (*scene).damageLedger)},
		{name: "later writes, and retention", hosts: 1, args: "restore old.db", flags: [2]string{yesLose, accept + "backups-deleted"},
			cause: installed(threeSnapshots, saveOld, keepOne)},
		{name: "lost members, and an unreadable state file", hosts: 3, args: "recover", flags: [2]string{yesLose, accept + "evidence-missing"},
			cause: installed(loseMajority, (*scene).damageLedger)},
		{name: "another server, and Prometheus", hosts: 1, args: "apply", flags: [2]string{yesOutage, accept + "metrics-lock-out"},
			cause: installed(monitoring, (*scene).useEtcd)},
		{name: "a client, and retention", hosts: 1, args: "apply", flags: [2]string{accept + "client-lock-out", accept + "backups-deleted"},
			cause: installed(threeSnapshots, (*scene).expiredClient, changeFlag, keepOne)},
	}
}

// try demands that each refusal names both risks, and that the command runs with what it has printed.
func (p pair) try(s *scene) {
	var printed string
	for _, flag := range []string{"", p.flags[0], p.flags[1]} {
		refused := s.run(strings.Fields(p.args + " " + flag)...)
		if refused.code == 0 || len(refused.changes) > 0 {
			s.t.Fatalf("with %q the command goes on:\n%s", flag, refused.text)
		}
		_, hint, _ := strings.Cut(refused.text, "\nhint: ")
		_, printed, _ = strings.Cut(hint, ", pass ")
		printed, _, _ = strings.Cut(printed, "\n")
		for _, want := range p.flags {
			if name, value, _ := strings.Cut(want, " "); !strings.Contains(printed, name) || !strings.Contains(printed, value) {
				s.t.Fatalf("with %q the hint lacks %s:\n%s", flag, want, refused.text)
			}
		}
	}
	s.mustRun(strings.Fields(p.args + " " + printed)...)
}

func TestNoAcceptanceStaysInAScript(t *testing.T) {
	t.Parallel()
	s := newScene(t, 1)
	s.mustRun("apply", "--yes", "--new-cluster")
	saveOld(s)
	for _, line := range []string{
		"apply --yes --new-cluster", "plan --new-cluster", "apply " + accept + "backups-deleted", "apply " + accept + "all",
		"restore old.db " + yesLose + " " + accept + "newer-data", "restore old.db " + yesLose + " " + accept + "only-copy",
		"reset " + accept + "only-copy", "reset --data " + accept + "only-copy",
	} {
		got := s.run(strings.Fields(line)...)
		if want := map[bool]int{true: 1, false: 2}[strings.HasPrefix(line, "plan")]; got.code != want {
			t.Errorf("%s exits with %d:\n%s", line, got.code, got.text)
		}
		s.has("precious")
	}
}

func TestPlanHasItsRisks(t *testing.T) {
	t.Parallel()
	s := newScene(t, 1)
	installed(keepOne)(s)
	harmless := s.run("plan").text
	threeSnapshots(s)
	text := s.run("plan").text
	if !strings.Contains(text, "risk backups-deleted: the new retention will delete") || strings.Contains(harmless, "risk ") {
		t.Errorf("without snapshots the plan is\n%s\nand with them\n%s", harmless, text)
	}
	var p struct{ Risks []plan.Risk }
	s.must(json.NewDecoder(strings.NewReader(s.run("plan", "-o", "json").text)).Decode(&p))
	if !slices.ContainsFunc(p.Risks, func(r plan.Risk) bool { return r.Flag == accept+"backups-deleted" }) {
		t.Errorf("the risks in JSON are %+v", p.Risks)
	}
	command := func(plan string) []string {
		_, line, _ := strings.Cut(plan, "to apply exactly this plan: muster ")
		return strings.Fields(line)
	}
	if stale := s.run(append(command(harmless), "--accept-risk", "backups-deleted")...); !strings.Contains(stale.text, "was approved") {
		t.Errorf("the plan without the risk is applied:\n%s", stale.text)
	}
	s.mustRun(command(text)...)
}

func TestRepeatedDrillNeedsOnlyYes(t *testing.T) {
	t.Parallel()
	s := newScene(t, 2)
	s.use(0, 1)
	installed(saveOld)(s)
	s.use(1, 2)
	s.mustRun("restore", "old.db", "--copy")
	if again := s.run("restore", "old.db", "--copy"); again.code == 0 || strings.Contains(again.text, operation.LoseFlag) {
		t.Errorf("the second drill asks:\n%s", again.text)
	}
	s.mustRun("restore", "old.db", "--copy", "--yes")
}
