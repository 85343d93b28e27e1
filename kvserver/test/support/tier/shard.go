package tier

import (
	"fmt"
	"hash/crc32"
	"os"
	"strings"
	"testing"
)

// shardVariable selects a share of the tests that install clusters, such as 2/3 for the second of three. If it is empty, all tests run.
const shardVariable = "MUSTER_TEST_SHARD"

// Shard skips a test or a subtest that belongs to another shard. If a test calls it, its subtests must not: they might then be in no shard.
func Shard(t testing.TB) {
	t.Helper()
	skipOtherShard(t, t.Name())
}

// ShardWhole is Shard for a helper. It keeps all subtests in the shard of their test.
func ShardWhole(t testing.TB) {
	t.Helper()
	test, _, _ := strings.Cut(t.Name(), "/")
	skipOtherShard(t, test)
}

func skipOtherShard(t testing.TB, name string) {
	t.Helper()
	selected := os.Getenv(shardVariable)
	if selected == "" {
		return
	}
	var shard, shards uint32
	if _, err := fmt.Sscanf(selected, "%d/%d", &shard, &shards); err != nil || shard < 1 || shard > shards {
		t.Fatalf("%s=%s selects no shard; write a value such as 2/3", shardVariable, selected)
	}
	if own := 1 + crc32.ChecksumIEEE([]byte(name))%shards; own != shard {
		t.Skipf("it runs with %s=%d/%d", shardVariable, own, shards)
	}
}
