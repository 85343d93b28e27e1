package service

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"muster/provision/internal/engine"
	"muster/provision/inventory"
)

type texts []string

func (t *texts) Report(e engine.Event) { *t = append(*t, e.Text) }

// One member loads its data for three times the timeout, and the other one waits for it.
func TestWaitLastsWhileAMemberLoads(t *testing.T) {
	for name, format := range map[string]string{
		"JSON": `{"ts":"2026-01-01T00:00:00Z","level":"info","msg":"restoring the snapshot","done-bytes":%d,"total-bytes":%d}`,
		"text": `2026-01-01T00:00:00Z stderr F level=INFO msg="restoring the snapshot" from=8e9e done-bytes=%d total-bytes=%d`,
	} {
		synctest.Test(t, func(t *testing.T) {
			var seen texts
			run := &engine.Run{Reporter: &seen, Cluster: &inventory.Cluster{Hosts: make([]inventory.Host, 2)}}
			run.AddHosts()
			began := time.Now()
			ctx, cancel := run.Hosts[1].WhileProgressing(t.Context(), 10*time.Second)
			defer cancel()
			l := loading{host: run.Hosts[0]}
			for step := int64(0); ctx.Err() == nil; step++ { // the last line stays in the journal
				l.read([]string{fmt.Sprintf(format, min(step, 10)<<20, 10<<20), "waiting for a quorum"})
				select {
				case <-time.After(3 * time.Second):
				case <-ctx.Done():
				}
			}
			if waited := time.Since(began); waited != 40*time.Second {
				t.Errorf("%s: the wait ended after %v", name, waited)
			}
			if want := "restoring the snapshot: 4.0 MiB of 10 MiB, 341 KiB/s, 18s left"; !slices.Contains(seen, want) {
				t.Errorf("%s: %q lacks %q", name, seen, want)
			}
		})
	}
}
