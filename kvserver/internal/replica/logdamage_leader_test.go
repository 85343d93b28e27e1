package replica

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"muster/kvserver/test/support/randomtest"
)

// The third member is down, so the cluster has a quorum only if the follower gets past the damage.
func TestLeaderWithADamagedEntrySendsASnapshot(t *testing.T) {
	t.Parallel()
	// Each kind begins anywhere between the values of two entries, and ends in the second one.
	for name, damage := range map[string]func(old []byte, random *rand.Rand) []byte{
		"zeros":  func(old []byte, _ *rand.Rand) []byte { return make([]byte, len(old)) },
		"erased": func(old []byte, _ *rand.Rand) []byte { return slices.Repeat([]byte{0xFF}, len(old)) },
		"bits": func(old []byte, random *rand.Rand) []byte {
			old[random.IntN(len(old))] ^= 1 << random.IntN(7)
			old[len(old)-1] ^= 1 << 7
			return old
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			random := randomtest.New(t)
			c := startCluster(t, 3, func(config *Config) { config.ElectionTimeout = 3 * time.Second })
			first, behind := c.leader(), c.follower()
			c.stop(behind)
			for i := range 4 * recentEntries {
				c.put(first, "k", fmt.Sprintf("needle %02d", i))
			}
			// This leader repeats a message with entries that it has read before the damage. The next one has none.
			leader := c.transfer()
			files, _ := filepath.Glob(filepath.Join(c.members[leader].config.Dir, "log", "*.wal"))
			content, unread := os.ReadFile(files[0])
			file, err := os.OpenFile(files[0], os.O_WRONLY, 0)
			if err = errors.Join(unread, err); err != nil {
				t.Fatal(err)
			}
			value := bytes.Index(content, fmt.Appendf(nil, "needle %02d", 1+random.IntN(2*recentEntries)))
			from := value - random.IntN(value-bytes.LastIndex(content[:value], []byte("needle")))
			_, err = file.WriteAt(damage(content[from:value+1], random), int64(from))
			if err = errors.Join(err, file.Close()); err != nil {
				t.Fatal(err)
			}
			c.stop(3 - leader - behind)
			c.start(behind)
			c.awaitReady(behind)
			c.put(behind, "k", "after")
			if c.members[leader].damagedEntry.Load() == 0 {
				t.Error("the leader has not met the damage")
			}
		})
	}
}
