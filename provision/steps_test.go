package provision

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/cluster/shared"
	"muster/provision/internal/engine"
	"muster/provision/internal/operation/adoption"
	"muster/provision/internal/operation/apply"
	"muster/provision/internal/operation/removal"
	"muster/provision/internal/operation/restore"
	"muster/provision/internal/step/kube"
	"muster/provision/inventory"
	"muster/provision/plan"
)

func TestEveryStepIsDeclared(t *testing.T) {
	const width = 36 // of the live display
	used := []string{kube.Step, kube.KeysStep, "continuous backup", "final check", "hook"}
	step := regexp.MustCompile(`engine\.(?:Once|EachHost|EachHostOr)\("([^"]+)"`)
	err := filepath.WalkDir(".", func(file string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(file) != ".go" || strings.HasSuffix(file, "_test.go") {
			return err
		}
		text, err := os.ReadFile(file)
		for _, match := range step.FindAllSubmatch(text, -1) {
			used = append(used, string(match[1]))
		}
		return err
	})
	if err != nil || len(used) < 100 {
		t.Fatalf("%d steps were found: %v", len(used), err)
	}
	for _, key := range used {
		activity, attempt := engine.Event{Step: key}.Display().Activity, (&engine.Error{Step: key}).Attempted()
		if activity == key || attempt == "" || len(activity) > width {
			t.Errorf("the step %q needs a row in engine/steps.go, with an activity of up to %d characters", key, width)
		}
	}
}

// The names and their order appear in --events and in JSON output.
func TestNamesOfTheSteps(t *testing.T) {
	text := "cluster: a\ncontrollers: [{address: 192.0.2.1}]\nkubernetes: {apiservers: [{address: 192.0.2.2}], saveKeys: false}\nbackup: " +
		"{to: /srv/backup}\n"
	cluster, _, err := inventory.Load(filepath.Join(t.TempDir(), "muster.yaml"), strings.NewReader(text), inventory.WithoutSSH())
	if err != nil {
		t.Fatal(err)
	}
	o := Options{Fleet: &Fleet{}}.withDefaults()
	s, err := beginWith(nil, "apply", cluster, o)
	if err != nil {
		t.Fatal(err)
	}
	var got strings.Builder
	for _, operation := range [][]engine.Step{
		apply.NewRun(s, o.forApply(cluster)).Steps(),
		append([]engine.Step{shared.LockSteps(s.Run)},
			restore.Steps(restore.New(s, nil, restore.Request{}), restore.Options{}, shared.Guards{}, nil)...),
		removal.ResetSteps(s, removal.Options{Data: true}),
		{adoption.TakeOverSteps(&adoption.Adoption{State: s})},
	} {
		for _, step := range engine.Flatten(operation...) {
			if step.Name != "" { // the others have no events, or are not part of every run
				fmt.Fprintln(&got, step.Name)
			}
		}
		got.WriteString("\n")
	}
	const golden = "testdata/steps.golden"
	if want, err := os.ReadFile(golden); err != nil || string(want) != got.String() {
		t.Errorf("the steps differ from %s (%v):\n%s", golden, err, &got)
	}
}

// A change of the plan that no step takes would be reported as made.
func TestApplyTakesEveryPlannedChange(t *testing.T) {
	t.Parallel()
	h := startOneHost(t)
	for _, extra := range []string{"", "quota: 3GiB\nbackup: {schedule: daily}\n", ""} {
		o := h.opts
		s, err := begin("apply", h.load(extra), o)
		h.must(err)
		how := o.forApply(s.Cluster)
		how.Conclude = func(context.Context, *converge.State, apply.Result) {}
		err = s.Do(t.Context(), apply.NewRun(s, how).Steps()...)
		if finish(s, o); err != nil || s.Approval.Plan.Empty() {
			t.Fatalf("with %q: error %v, or an empty plan", extra, err)
		}
		for _, c := range s.Hosts[0].Planned {
			if c.Action != plan.Note {
				t.Errorf("with %q no step has taken %+v", extra, c)
			}
		}
	}
}
