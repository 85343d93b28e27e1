package provision

import (
	"testing"
	"time"

	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/inventory"
)

type reportFunc func(engine.Event)

func (f reportFunc) Report(e engine.Event) { f(e) }

func TestJobPrintsEveryKindOfFinding(t *testing.T) {
	for _, kind := range diagnosis.Kinds() {
		if kind.Code == diagnosis.CopyOutdated { // TestExportFromBeforeANewCAIsNamed has it
			continue
		}
		for _, ignored := range [][]string{nil, {string(kind.Code)}} {
			var mail string
			f := diagnosis.Finding{Where: "a", Code: kind.Code, What: "cause", Remedy: "fix", Warning: true}
			watch := dailyJob{
				cluster: &inventory.Cluster{IgnoreWarnings: ignored}, seen: &collector.Result{Findings: diagnosis.Findings{f}},
				earlier: diagnosis.Findings{f}, looks: 2, o: Options{Reporter: reportFunc(func(e engine.Event) { mail += e.Host + ": " + e.Text })},
			}
			if watch.reportFindings(); (mail == "a: cause; fix") != (ignored == nil) {
				t.Errorf("%s, with ignoreWarnings %q: %q", kind.Code, ignored, mail)
			}
		}
	}
}

func TestJobForgetsAMemberThatIsBack(t *testing.T) {
	t.Parallel()
	h := startOneHost(t)
	cluster := h.load("")
	apply := func() {
		_, err := Apply(t.Context(), cluster, h.opts)
		h.must(err)
	}
	apply()
	if out, status := h.host.Console(t.Context(), "systemctl stop musterd"); status != 0 {
		t.Fatal(out)
	}
	watch := &dailyJob{cluster: cluster, o: h.opts}
	watch.o.ReadyTimeout = time.Millisecond
	h.must(watch.lookAgain(t.Context()))
	apply()
	if h.must(watch.confirm(t.Context())); len(watch.earlier.With(diagnosis.MemberStopped)) == 0 || len(watch.lasting()) > 0 {
		t.Errorf("first %v, then %v", watch.earlier, watch.lasting())
	}
}
