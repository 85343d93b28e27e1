package evidence

import (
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
		}
	case v.Kind() == reflect.Slice:
		for i := range v.Len() {
			readings(v.Index(i), fmt.Sprintf("%s[%d]", at, i), found)
		}
	case v.Type().PkgPath() == reflect.TypeFor[Evidence]().PkgPath():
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
	was, is := diagnosis.Judge("", before.Observation, before.Findings), diagnosis.Judge("", after.Observation, after.Findings)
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
