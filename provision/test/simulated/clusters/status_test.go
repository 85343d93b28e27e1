package clusters

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/provision"
	"muster/provision/simulated"
)

func (l *lab) status() *provision.Status {
	l.t.Helper()
	s, err := provision.GetStatus(l.context(), l.cluster, l.opts)
	if err != nil {
		l.t.Fatal(err)
	}
	return s
}

func TestStatus(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	if _, err := provision.GetStatus(l.context(), l.cluster, l.opts); err == nil || !strings.Contains(err.Error(), l.cluster.PKI.Dir) {
		t.Fatalf("without certificates: error %v", err)
	}
	l.hosts[0].Inject(simulated.Faults{RefuseConnections: true})
	if s := l.status(); len(s.Findings) == 0 || s.Findings[0].Code != "host-unreachable" {
		t.Fatalf("without certificates and with a host down: %+v", s.Findings)
	}
	l.hosts[0].Inject(simulated.Faults{})
	applied := l.mustApply().Status
	s := l.status()
	if !s.Healthy || s.ClusterID != applied.ClusterID || s.Leader == "" || len(s.Members) != 3 {
		t.Fatalf("%+v", s)
	}
	var leaders int
	for i, m := range s.Members {
		if m.Leader {
			leaders++
		}
		if !m.Healthy || m.Problem != "" || m.ID != applied.Members[i].ID || m.Version == "" ||
			m.RaftIndex == 0 || m.RaftTerm == 0 || m.DBSize == 0 {
			t.Errorf("%+v", m)
		}
		if !m.CertificateExpires.Equal(applied.Members[i].CertificateExpires) || time.Until(m.CertificateExpires) < 300*24*time.Hour {
			t.Errorf("%s serves with a certificate until %v, and until %v was made", m.Name,
				m.CertificateExpires, applied.Members[i].CertificateExpires)
		}
	}
	if leaders != 1 {
		t.Errorf("%d leaders", leaders)
	}

	// One host is down: the others are still reported, and why it is not.
	l.hosts[1].Inject(simulated.Faults{RefuseConnections: true})
	s = l.status()
	if s.Healthy || s.ClusterID != applied.ClusterID {
		t.Errorf("with a host down: %+v", s)
	}
	for i, m := range s.Members {
		if want := i != 1; m.Healthy != want {
			t.Errorf("%s healthy: %v, want %v (%s)", m.Name, m.Healthy, want, m.Problem)
		}
	}
	if p := s.Members[1].Problem; !strings.HasPrefix(p, "host unreachable: controller-1") {
		t.Errorf("problem %q", p)
	}
	l.hosts[1].Inject(simulated.Faults{})

	// One member is stopped on a host that is up.
	l.sh(2, "systemctl stop musterd")
	s = l.status()
	if p := s.Members[2].Problem; s.Healthy || !strings.Contains(p, "musterd.service: ActiveState=inactive") {
		t.Errorf("with a member stopped: %+v", s)
	}
	l.sh(2, "systemctl start musterd")
	if report := l.mustApply(); report.Changes != 0 {
		t.Errorf("%d changes after everything is up again", report.Changes)
	}
	if s := l.status(); !s.Healthy {
		t.Errorf("%+v", s)
	}
}

// mustSuggest requires that status fails with these next commands, once the members have settled.
func (l *lab) mustSuggest(want ...string) *provision.Status {
	l.t.Helper()
	for deadline := time.Now().Add(time.Minute); ; <-time.After(200 * time.Millisecond) {
		s := l.status()
		var next []string
		for _, f := range s.Findings {
			if !f.Warning {
				next = append(next, f.Next)
			}
		}
		if !s.Healthy && slices.Equal(slices.Compact(next), want) {
			return s
		}
		if time.Now().After(deadline) {
			l.t.Fatalf("healthy: %v, findings %+v; want %q", s.Healthy, s.Findings, want)
		}
	}
}

func TestQuickStatusHashesNothing(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2)
	l.mustApply()
	for _, quick := range []bool{true, false} {
		l.opts.Quick = quick
		if s := l.status(); !s.Healthy {
			t.Errorf("quick %v: %+v", quick, s)
		}
		response, err := http.Get(fmt.Sprintf("http://127.0.0.1:%d/metrics", l.hosts[0].Ports().Metrics))
		if err != nil {
			t.Fatal(err)
		}
		metrics, err := io.ReadAll(response.Body)
		response.Body.Close()
		if none := strings.Contains(string(metrics), "\netcd_mvcc_hash_rev_duration_seconds_count 0\n"); err != nil || none != quick {
			t.Errorf("quick %v: no hash %v, %v", quick, none, err)
		}
	}
}
