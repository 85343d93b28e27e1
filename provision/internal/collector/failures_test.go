package collector

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"muster/kvserver/test/support/randomtest"
	"muster/kvserver/test/support/tier"
	"muster/provision/internal/diagnosis"
)

// readings returns the readings that have succeeded in the JSON form of some evidence, by their path.
func readings(v any, at string, found map[string]map[string]any) map[string]map[string]any {
	switch v := v.(type) {
	case []any:
		for i, item := range v {
			readings(item, fmt.Sprintf("%s[%d]", at, i), found)
		}
	case map[string]any:
		if v["State"] == "present" || v["State"] == "absent" {
			found[at] = v
			return readings(v["Value"], at, found)
		}
		for name, field := range v {
			readings(field, at+"."+name, found)
		}
	}
	return found
}

func asTree(e diagnosis.Evidence) (tree any) {
	text, _ := json.Marshal(e)
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber() // the IDs have 64 bits
	decoder.Decode(&tree)
	return tree
}

func failure(reading string) string { return "<" + reading + " has failed>" }

// failing makes some readings of evidence fail. It keeps the JSON form, which takes longer to make than a diagnosis.
type failing struct {
	tree     any
	readings map[string]map[string]any
}

func failingOf(e diagnosis.Evidence) failing {
	tree := asTree(e)
	return failing{tree, readings(tree, "", map[string]map[string]any{})}
}

func (f failing) names() []string { return slices.Sorted(maps.Keys(f.readings)) }

// without returns the evidence with some failed readings.
func (f failing) without(names ...string) (changed diagnosis.Evidence) {
	for _, name := range names {
		r := f.readings[name]
		defer func(before map[string]any) {
			clear(r)
			maps.Copy(r, before)
		}(maps.Clone(r))
		clear(r)
		r["State"], r["Error"] = "failed", failure(name)
	}
	text, _ := json.Marshal(f.tree)
	json.Unmarshal(text, &changed)
	return changed
}

// harm ranks the most destructive command. With unattended, only those count that need no person.
func harm(found diagnosis.Findings, unattended bool) (most int) {
	rank := map[diagnosis.Verb]int{diagnosis.Replace: 1, diagnosis.Recover: 2, diagnosis.Restore: 3}
	for _, f := range found {
		if !unattended || f.Needs == "" {
			most = max(most, rank[f.Next.Verb])
		}
	}
	return most
}

func TestFailedReadings(t *testing.T) {
	t.Run("advice", adviceWithFailedReadings)
	t.Run("permissions", permissionsWithFailedReadings)
}

// exceptions are the refusals that a failed reading may turn into a permission.
var exceptions = []struct {
	actions []diagnosis.Action
	reading string
	// applies is nil for always.
	applies func(after diagnosis.Evidence) bool
}{
	// It is the last resort, and its confirmation names each failed reading.
	{actions: []diagnosis.Action{diagnosis.Salvage}},
	// A member that does not name its clients must still be restarted, and the others name those that use all members.
	{actions: []diagnosis.Action{diagnosis.Disconnect}, reading: ".Condition"},
	// One machine that is away must not stop all work while another kube-apiserver is known to keep Kubernetes up.
	{[]diagnosis.Action{diagnosis.Interrupt, diagnosis.Remove, diagnosis.Readdress}, ".Servers", func(after diagnosis.Evidence) bool {
		return slices.ContainsFunc(after.Dependents.Machines, func(m diagnosis.KubeMachine) bool {
			return m.Name != "a" && len(m.Servers.OrZero()) > 0 && m.Servers.OrZero()[0].Health.OrZero() && m.Servers.OrZero()[0].CutOff(true) < 0
		})
	}},
}

func isException(op diagnosis.Operation, reading string, after diagnosis.Evidence) bool {
	for _, e := range exceptions {
		if slices.Contains(e.actions, op.Action) && strings.HasSuffix(reading, e.reading) && (e.applies == nil || e.applies(after)) {
			return true
		}
	}
	return false
}

// everyOperation has each action for each member that the evidence names, and for all hosts at once.
func everyOperation(o diagnosis.Evidence) (all []diagnosis.Operation) {
	var names []string
	for _, h := range o.Hosts {
		names = append(names, h.Name)
	}
	for _, s := range o.SilentUnlisted() {
		names = append(names, s.Name)
	}
	for action := range diagnosis.Actions {
		all = append(all, diagnosis.Operation{Action: action, Names: names[:len(o.Hosts)]})
		for _, name := range names {
			all = append(all, diagnosis.Operation{Action: action, Names: []string{name}})
		}
	}
	return all
}

func permissionsWithFailedReadings(t *testing.T) {
	refusedOnce := map[diagnosis.Action]bool{}
	check := func(title string, e diagnosis.Evidence, operations ...diagnosis.Operation) {
		before := e
		refused := slices.DeleteFunc(slices.Clone(operations), func(op diagnosis.Operation) bool { return reasonOf(op, before) == "" })
		readings := failingOf(e)
		for _, name := range readings.names() {
			after := readings.without(name)
			for _, op := range refused {
				refusedOnce[op.Action] = true
				if reasonOf(op, after) == "" && !isException(op, name, after) {
					t.Errorf("%s: without %s, action %d on %s is allowed; with it: %v", title, name, op.Action, op.Names, diagnosis.Allow(op, before))
				}
			}
			op := operations[0]
			if strings.HasSuffix(name, ".Servers") && reasonOf(op, after) == "" && !strings.Contains(fmt.Sprint(after.Dependents.Cautions(op)), failure(name)) {
				t.Errorf("%s: the permission does not name %s", title, name)
			}
		}
	}
	for _, c := range decisions() {
		check(c.name, c.seen, c.op)
	}
	accidents := linesOf(t, accidentsFile)
	for i := 0; i < len(accidents); i += tier.Stride() {
		e := decode(t, accidents[i]).Evidence
		check(fmt.Sprint("accident ", i+1), e, everyOperation(e)...)
	}
	for action := range diagnosis.Actions {
		if !refusedOnce[action] && !testing.Short() {
			t.Errorf("no case refuses the action %d", action)
		}
	}
}

func adviceWithFailedReadings(t *testing.T) {
	random := rand.New(rand.NewPCG(randomtest.Seed(t), 0))
	const pairs = 40
	accidents := linesOf(t, accidentsFile)
	for i := 0; i < len(accidents); i += tier.Stride() {
		e := decode(t, accidents[i]).Evidence
		readings := failingOf(e)
		names := readings.names()
		var cases [][]string
		for _, name := range names {
			cases = append(cases, []string{name})
		}
		for range pairs {
			cases = append(cases, []string{names[random.IntN(len(names))], names[random.IntN(len(names))]})
		}
		before := resultOf(e)
		for _, failed := range cases {
			after := resultOf(readings.without(failed...))
			if fault := compareAdvice(before, after, failed); fault != "" {
				t.Errorf("accident %d without %s: %s\nbefore: %q\nafter:  %q", i+1, failed, fault, advice(before.Findings), advice(after.Findings))
				break
			}
		}
	}
}

func compareAdvice(before, after *Result, failed []string) (fault string) {
	text := fmt.Sprint(after.Findings)
	named := slices.ContainsFunc(failed, func(name string) bool { return strings.Contains(text, failure(name)) })
	was, is := diagnosis.VerdictOf("", before.Evidence, before.Findings), diagnosis.VerdictOf("", after.Evidence, after.Findings)
	switch {
	case len(advice(before.Findings)) > 0 && len(advice(after.Findings)) == 0:
		return "the cluster turns green"
	case !named && !slices.Equal(advice(before.Findings), advice(after.Findings)):
		return "the advice changes, and does not name the reading"
	case harm(after.Findings, true) > harm(before.Findings, false):
		return "the advice becomes more destructive"
	case is.Writes != was.Writes && is.Writes != diagnosis.WritesUnknown:
		return fmt.Sprintf("the verdict %q becomes %q", was.Text, is.Text)
	}
	return ""
}
