package lab

import (
	"flag"
	"slices"
	"strings"
	"testing"

	"muster/kvserver/test/support/randomtest"
	"muster/provision"
	"muster/provision/internal/diagnosis"
)

var sample = flag.Int("lab.sample", 0, "run only so many of the quick rows of TestFindings, chosen by MUSTER_TEST_SEED")

// row is one way to cause a finding, and to end it.
type row struct {
	code string
	// name tells several rows of one code apart.
	name string
	// by is the command that reports the finding; status if it is empty.
	by    string
	cause func(*scene)
	// says is the part of the remedy that fix carries out. Without fix, the row runs the finding's next command.
	says string
	fix  func(*scene, provision.Finding)
	// lasts is set for a warning about the past, which no fix ends.
	lasts bool
	// spends is set if no later row can use the cluster.
	spends bool
	// long keeps the row out of a sample. It takes a long time, or needs more than make setup installs.
	long bool
}

func allRows() []row {
	return slices.Concat(
		hostRows(), inventoryRows(), certificateRows(), conditionRows(), networkRows(), doctorRows(), apiServerRows(), dataRows(),
	)
}

// exempt are the codes without a row, each with its reason.
var exempt = map[string]string{
	"kubelet-stopped":           "lab hosts have no kubelet; TestLifecycle/pod of the package lifecycle causes it",
	"pod-refused":               "lab hosts have no kubelet; TestLifecycle/crowded of the package lifecycle causes it",
	"second-manifest":           "lab hosts have no kubelet; TestLifecycle/pod of the package lifecycle causes it",
	"endpoint-dead":             "lab hosts have no kubeadm",
	"disk-pressure":             "lab hosts have no kubelet",
	"prometheus-key-opens-data": "only releases up to 0.10.0 write that key; the tests of muster monitoring plant one",
	"old-installer":             "it needs a cluster that kubeadm or kubespray has installed, and lab hosts have neither",
}

func TestEveryFindingHasARow(t *testing.T) {
	const mostExempt = 8
	if len(exempt) > mostExempt {
		t.Errorf("%d codes are exempt, and at most %d may be", len(exempt), mostExempt)
	}
	covered := map[string]bool{}
	for _, r := range allRows() {
		covered[r.code] = true
	}
	for code := range exempt {
		if covered[code] {
			t.Errorf("%s has a row, and is exempt", code)
		}
		covered[code] = true
	}
	for _, kind := range diagnosis.Kinds() {
		if !covered[string(kind.Code)] {
			t.Errorf("%s has no row in TestFindings", kind.Code)
		}
		delete(covered, string(kind.Code))
	}
	for code := range covered {
		t.Errorf("%s is no code of a finding", code)
	}
}

// TestFindings causes each finding on real hosts, expects it first and in the mail of the daily job, does
// what it says, and expects a healthy cluster. The rows share a cluster, which is replaced after a failure.
func TestFindings(t *testing.T) {
	needHosts(t)
	rows := allRows()
	if *sample > 0 {
		rows = slices.DeleteFunc(rows, func(r row) bool { return r.long })
		randomtest.New(t).Shuffle(len(rows), func(i, j int) { rows[i], rows[j] = rows[j], rows[i] })
		// Simulated hosts cannot try a start under systemd, so each sample does.
		trial := slices.IndexFunc(rows, func(r row) bool { return r.code == "would-not-start" })
		rows[0], rows[trial] = rows[trial], rows[0]
		rows = rows[:min(*sample, len(rows))]
	}
	shared := &stage{dir: t.TempDir()}
	defer shared.clear(t)
	for _, r := range rows {
		t.Run(strings.TrimSpace(r.code+" "+r.name), func(t *testing.T) { r.run(shared.enter(t, r)) })
	}
}

func (r row) run(s *scene) {
	r.cause(s)
	f := s.expectFirst(r.by, r.code)
	s.t.Logf("%s: %s\nfix: %s", f.Where, f.What, f.Remedy)
	if !strings.Contains(f.Remedy, r.says) {
		s.t.Fatalf("the remedy does not say %q", r.says)
	}
	if r.by == "" {
		s.expectInMail(f)
	}
	if r.fix == nil {
		s.follow(f)
	} else {
		r.fix(s, f)
	}
	s.expectGreen(r)
}
