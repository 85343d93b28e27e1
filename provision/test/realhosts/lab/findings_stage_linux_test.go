package lab

import (
	"fmt"
	"os"
	"slices"
	"testing"

	"muster/provision/test/support/testenv/realhost"
)

// The data is in memory, so that other work on the test's machine does not slow down its syncs.
const (
	dataDisk  = "/data"
	dataDir   = dataDisk + "/muster"
	sharedDir = "/srv/shared"
)

// baseSettings leave doctor nothing to recommend.
const baseSettings = `server: {dataDir: ` + dataDir + `}
quota: 16MiB
ignoreWarnings: [in-memory, no-renewal]
backup: {to: s3://backups/lab, endpoint: "%s", credentials: s3-keys, every: 1s}
`

// stage keeps a cluster from one row to the next. It is the testing.TB of the hosts: their failures
// go to the present row, and their files and cleanups last as long as the cluster.
type stage struct {
	testing.TB
	dir      string
	cleanups []func()
	scene    *scene // nil without a cluster
}

func (s *stage) Cleanup(f func()) { s.cleanups = append(s.cleanups, f) }

func (s *stage) TempDir() string {
	dir, err := os.MkdirTemp(s.dir, "")
	if err != nil {
		s.Fatal(err)
	}
	s.Cleanup(func() { _ = os.RemoveAll(dir) }) // the end of the test tries again
	return dir
}

// enter gives a row a healthy cluster that does not have its finding.
func (s *stage) enter(t *testing.T, r row) *scene {
	s.TB = t
	t.Cleanup(func() {
		if t.Failed() || r.spends {
			s.clear(t)
		}
	})
	if s.scene != nil {
		if err := s.scene.tidy(r.code); err != nil {
			t.Logf("the cluster of the previous row is replaced: %v", err)
			s.clear(t)
		}
	}
	if s.scene == nil {
		s.install()
	}
	s.scene.row = t
	return s.scene
}

// clear removes the cluster.
func (s *stage) clear(t testing.TB) {
	cleanups := s.cleanups
	s.TB, s.cleanups, s.scene = t, nil, nil
	for _, f := range slices.Backward(cleanups) {
		f()
	}
}

func (s *stage) install() {
	h := up(s, 3, func(h *hosts, m *realhost.Host) {
		h.workstation.Must(`mkdir "$1"; mount -t tmpfs -o size=1500m,mode=0755 data "$1"; mkdir -p -m 1777 shared`, m.Path(dataDisk))
		m.Mount(h.state+"/shared", sharedDir, "rw")
	})
	c := &scene{hosts: h, store: startS3(s)}
	c.base = c.sh(`ln -s "$1/muster" bin; cat inventory.yaml`, *programs) + fmt.Sprintf(baseSettings, c.store.endpoint)
	h.workstation.Write("s3-keys", "[default]\naws_access_key_id = id\naws_secret_access_key = secret\n")
	c.resetInventory()
	c.run("muster apply")
	s.scene = c
}
