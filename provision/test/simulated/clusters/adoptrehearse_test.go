package clusters

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/kvserver/test/support/etcd34"
	"muster/provision"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/oldetcd"
	"muster/provision/test/support/installers"
)

// fileTimes returns when the files of the first host were changed, without those that etcd writes.
func (a *adoptionLab) fileTimes() map[string]time.Time {
	times := map[string]time.Time{}
	for _, dir := range []string{"/etc", "/usr", "/var/lib"} {
		filepath.Walk(a.hosts[0].Path(dir), func(path string, info fs.FileInfo, err error) error {
			if err == nil && !strings.Contains(path, "/etcd/member") {
				times[path] = info.ModTime()
			}
			return nil
		})
	}
	return times
}

func TestRehearsalChangesNothing(t *testing.T) {
	t.Parallel()
	for _, version := range []string{"current", "3.4"} {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			a := newAdoption(t, oldetcd.Etcdadm, 1, func(c *installers.Cluster) {
				c.Flags = map[string]string{"max-txn-ops": "200", "max-request-bytes": "2000000"}
				if version == "3.4" {
					c.Program = etcd34.Program(t, "etcd")
				}
			})
			a.fill()
			a.load(`server: {flags: {max-txn-ops: "200"}}` + "\n")
			before := a.fileTimes()
			r, err := provision.RehearseAdoption(a.context(), a.cluster, a.opts, nil)
			if err != nil {
				a.fatal(err)
			}
			if r.Keys != 8 || r.Hash == "" || r.MemoryBytes == 0 || r.DatabaseBytes == 0 || r.Dropped["max-request-bytes"] == "" || r.Dropped["max-txn-ops"] != "" {
				t.Errorf("the rehearsal: %+v", r)
			}
			if after := a.fileTimes(); !maps.Equal(before, after) {
				t.Errorf("the host had %v, and has %v", before, after)
			}
			copied := regexp.MustCompile(`saved (.*)/snapshot.db`).FindStringSubmatch(strings.Join(a.events.texts(engine.Note), "\n"))
			for _, dir := range []string{copied[1], a.cluster.PKI.Dir} {
				if _, err := os.Stat(dir); !os.IsNotExist(err) {
					t.Errorf("the workstation has %s: %v", dir, err)
				}
			}
		})
	}
}

// musterd counts long keys with small values more than twice as high as etcd.
func TestAdoptionNeedsAQuotaForMusterd(t *testing.T) {
	t.Parallel()
	a := newAdoption(t, oldetcd.Etcdadm, 1, func(c *installers.Cluster) { c.Flags = map[string]string{"quota-backend-bytes": "4194304"} })
	for i := range 120 {
		var puts []clientv3.Op
		for j := range 100 {
			puts = append(puts, clientv3.OpPut(fmt.Sprintf("/services/%s/%06d/%03d", strings.Repeat("7f3c9a1e-", 11), i, j), "v"))
		}
		_, err := a.clients[0].Txn(a.context()).Then(puts...).Commit()
		a.must(err)
	}
	a.load("quota: 4MiB\n")
	_, err := provision.RehearseAdoption(a.context(), a.cluster, a.opts, nil)
	a.mustSay(err, "would refuse writes with a quota of 4.0 MiB")
	_, err = a.adopt(provision.AdoptOptions{})
	a.mustSay(err, "would refuse writes with a quota of 4.0 MiB", "set quota: 8MiB")
	if changes := a.events.texts(engine.Changed); len(changes) > 0 {
		t.Errorf("the refusal came after %q", changes)
	}
	a.load("quota: 8MiB\n")
	a.mustAdopt()
	_, err = a.clients[0].Put(a.context(), "after", "1")
	a.must(err)
}
