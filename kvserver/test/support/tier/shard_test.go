package tier

import (
	"fmt"
	"runtime"
	"slices"
	"sync"
	"testing"
)

// named is a test that records its outcome.
type named struct {
	testing.TB
	name            string
	skipped, failed bool
}

func (n *named) Name() string          { return n.name }
func (n *named) Skipf(string, ...any)  { n.skipped = true }
func (n *named) Fatalf(string, ...any) { n.failed = true; runtime.Goexit() }

// shardsOf returns the shards, of three, in which a test runs.
func shardsOf(t *testing.T, choose func(testing.TB), name string) (shards []int) {
	for shard := 1; shard <= 3; shard++ {
		t.Setenv(shardVariable, fmt.Sprintf("%d/3", shard))
		test := &named{TB: t, name: name}
		if choose(test); !test.skipped {
			shards = append(shards, shard)
		}
	}
	return shards
}

func TestEachTestIsInOneShard(t *testing.T) {
	sizes := map[int]int{}
	for i := range 300 {
		name := fmt.Sprint("TestNumber", i)
		shards := shardsOf(t, Shard, name)
		if len(shards) != 1 {
			t.Fatalf("%s runs in the shards %v", name, shards)
		}
		sizes[shards[0]]++
		if ofSubtest := shardsOf(t, ShardWhole, name+"/a/b"); !slices.Equal(ofSubtest, shards) {
			t.Errorf("%s runs in the shard %v, and its subtest in %v", name, shards, ofSubtest)
		}
	}
	if min(sizes[1], sizes[2], sizes[3]) < 75 {
		t.Errorf("the sizes of the shards are %v", sizes)
	}
}

func TestValuesOfTheShardVariable(t *testing.T) {
	for value, fails := range map[string]bool{"": false, "1/1": false, "0/3": true, "4/3": true, "2": true, "all": true} {
		t.Setenv(shardVariable, value)
		test := &named{TB: t, name: "TestA"}
		var running sync.WaitGroup
		running.Go(func() { Shard(test) })
		running.Wait()
		if test.failed != fails || test.skipped && !fails {
			t.Errorf("%q: failed %t, skipped %t", value, test.failed, test.skipped)
		}
	}
}
