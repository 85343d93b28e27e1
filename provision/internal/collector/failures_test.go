package collector

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"muster/kvserver/test/support/randomtest"
	"muster/provision/internal/diagnosis"
)

// readings returns the readings that have succeeded, by their path.
func readings(v reflect.Value, at string, found map[string]reflect.Value) map[string]reflect.Value {
	switch {
	case strings.HasPrefix(v.Type().Name(), "Reading["):
		if state := v.FieldByName("State").Interface(); state == Present || state == Absent {
			found[at] = v
			readings(v.FieldByName("Value"), at, found)
		}
	case v.Kind() == reflect.Slice:
		for i := range v.Len() {
			readings(v.Index(i), fmt.Sprintf("%s[%d]", at, i), found)
		}
	case v.Kind() == reflect.Struct && strings.HasPrefix(v.Type().PkgPath(), "muster/provision/internal/"):
		for i := range v.NumField() {
			readings(v.Field(i), at+"."+v.Type().Field(i).Name, found)
		}
	}
	return found
}

func failure(reading string) string { return "<" + reading + " has failed>" }

// without returns the evidence with some failed readings.
func without(e Evidence, names ...string) Evidence {
	e.Hosts, e.Outsiders, e.Former = slices.Clone(e.Hosts), slices.Clone(e.Outsiders), slices.Clone(e.Former)
	text, _ := json.Marshal(e.Dependents)
	e.Dependents = diagnosis.Dependents{}
	json.Unmarshal(text, &e.Dependents)
	all := readings(reflect.ValueOf(&e).Elem(), "", map[string]reflect.Value{})
	for _, name := range names {
		all[name].SetZero()
		all[name].FieldByName("State").SetString(string(Failed))
		all[name].FieldByName("Error").SetString(failure(name))
	}
	return e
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
	applies func(after diagnosis.Observation) bool
}{
	// It is the last resort, and its confirmation names each gap.
	{actions: []diagnosis.Action{diagnosis.Salvage}},
	// A member that does not name its clients must still be restarted, and the others name those that use all members.
	{actions: []diagnosis.Action{diagnosis.Disconnect}, reading: ".Condition"},
	// One machine that is away must not stop all work while another kube-apiserver is known to keep Kubernetes up.
	{[]diagnosis.Action{diagnosis.Interrupt, diagnosis.Remove, diagnosis.Readdress}, ".Servers", func(after diagnosis.Observation) bool {
		return slices.ContainsFunc(after.Dependents.Machines, func(m diagnosis.KubeMachine) bool {
			return m.Name != "a" && len(m.Servers.Value) > 0 && m.Servers.Value[0].Health.Value && m.Servers.Value[0].CutOff(true) < 0
		})
	}},
}

func isException(op diagnosis.Operation, reading string, after diagnosis.Observation) bool {
	for _, e := range exceptions {
		if slices.Contains(e.actions, op.Action) && strings.HasSuffix(reading, e.reading) && (e.applies == nil || e.applies(after)) {
			return true
		}
	}
	return false
}

// everyOperation has each action for each member that the evidence names, and for all hosts at once.
func everyOperation(o diagnosis.Observation) (all []diagnosis.Operation) {
	var names []string
	for _, h := range o.Hosts {
		names = append(names, h.Name)
	}
	for _, s := range o.Strangers {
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
	check := func(title string, e Evidence, operations ...diagnosis.Operation) {
		before := e.observe().Observation
		refused := slices.DeleteFunc(slices.Clone(operations), func(op diagnosis.Operation) bool { return reasonOf(op, before) == "" })
		for name := range readings(reflect.ValueOf(&e).Elem(), "", map[string]reflect.Value{}) {
			after := without(e, name).observe().Observation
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
	for i, line := range linesOf(t, accidentsFile) {
		e := decode(t, line).Evidence
		check(fmt.Sprint("accident ", i+1), e, everyOperation(e.observe().Observation)...)
	}
	for action := range diagnosis.Actions {
		if !refusedOnce[action] {
			t.Errorf("no case refuses the action %d", action)
		}
	}
}

func adviceWithFailedReadings(t *testing.T) {
	random := rand.New(rand.NewPCG(randomtest.Seed(t), 0))
	const pairs = 40
	for i, line := range linesOf(t, accidentsFile) {
		e := decode(t, line).Evidence
		names := slices.Sorted(maps.Keys(readings(reflect.ValueOf(&e).Elem(), "", map[string]reflect.Value{})))
		var cases [][]string
		for _, name := range names {
			cases = append(cases, []string{name})
		}
		for range pairs {
			cases = append(cases, []string{names[random.IntN(len(names))], names[random.IntN(len(names))]})
		}
		before := e.Result()
		for _, failed := range cases {
			after := without(e, failed...).Result()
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
	was, is := diagnosis.VerdictOf("", before.Observation, before.Findings), diagnosis.VerdictOf("", after.Observation, after.Findings)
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
