package faults_test

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"muster/kvserver/test/chaos/faults"
)

// A seed repeats its plans, each episode has its own, and half an hour has every
// kind of fault.
func TestPlan(t *testing.T) {
	kinds := slices.Concat(faults.Process(), faults.Network(), faults.Members(), faults.Lasting(), faults.Newcomers(), faults.Storage(), faults.LastingStorage(), faults.Clock())
	planned := map[string]int{}
	var last []faults.Step
	for episode := range uint64(120) {
		steps := faults.Plan(42, episode, kinds, 10*time.Second)
		if again := faults.Plan(42, episode, kinds, 10*time.Second); !reflect.DeepEqual(steps, again) {
			t.Fatalf("episode %d is %v and then %v", episode, steps, again)
		}
		if reflect.DeepEqual(steps, last) {
			t.Fatalf("episode %d is the one before it", episode)
		}
		last = steps
		for _, step := range steps {
			for _, fault := range step.Faults {
				planned[fault.Kind]++
			}
		}
	}
	for _, kind := range kinds {
		if planned[kind.Name] == 0 {
			t.Errorf("%s never happens", kind.Name)
		}
	}
	if stopped, dark := planned["stop leader"]+planned["stop member"], planned["power loss of all"]; stopped < 100 || dark < 50 {
		t.Errorf("half an hour stops %d members and cuts the power of all %d times, want 100 and 50", stopped, dark)
	}
}
