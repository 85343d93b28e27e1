//go:build clients

package otherclients

import (
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"muster/kvserver/test/support/processes"
)

// scenario uses a client of a cluster and returns everything that it showed.
type scenario func(t *testing.T, c *cluster) string

// compare runs a scenario against etcd and musterd at the same time.
func compare(t *testing.T, run scenario) {
	t.Helper()
	compareWith(t, processes.Etcd(t), run)
}

// compareWith compares with the etcd at a path. The flags are for both servers.
func compareWith(t *testing.T, etcd string, run scenario, flags ...string) {
	t.Helper()
	var mu sync.Mutex
	shown := map[string]string{}
	ran := t.Run("with", func(t *testing.T) {
		for name, binary := range map[string]string{"etcd": etcd, "musterd": processes.Musterd(t)} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				text := normal(run(t, startCluster(t, binary, flags...)))
				mu.Lock()
				defer mu.Unlock()
				shown[name] = text
			})
		}
	})
	if !ran {
		return
	}
	if diff := cmp.Diff(strings.Split(shown["etcd"], "\n"), strings.Split(shown["musterd"], "\n")); diff != "" {
		t.Errorf("the client shows a difference (-etcd +musterd):\n%s", diff)
	}
	t.Logf("with etcd:\n%s", shown["etcd"])
}

// identity matches numbers that differ between two clusters of the same program.
var identity = regexp.MustCompile(`"?\b(cluster_id|member_id|raft_term|leader|lease|ID)"?: ?"?[1-9]\d*"?`)

func normal(text string) string { return identity.ReplaceAllString(text, "$1: *") }
