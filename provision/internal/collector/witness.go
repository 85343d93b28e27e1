package collector

import (
	"cmp"
	"context"
	_ "embed"
	"math/bits"
	"regexp"
	"slices"
	"strconv"
	"time"

	"muster/provision/base/section"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/host/query"
	"muster/provision/remote"
)

//go:embed scripts/witness.sh
var witnessScript string

// readRun takes a source of witness.sh. Of a program that works it tells only repeated crashes.
func readRun(ctx context.Context, host *remote.Host, source string, works bool) (diagnosis.Run, error) {
	ctx, cancel := within(ctx, host.Limit(scriptTimeout))
	defer cancel()
	least := 0
	if works {
		least = diagnosis.ManyCrashes
	}
	const label = "read the last errors"
	result, err := query.Run(ctx, host, remote.Command{
		Label: label, Script: witnessScript, Args: []string{source, strconv.Itoa(least), phaseLines},
	})
	// The runtime forgets a container that has ended, and may be down itself. The log then still has the error.
	err = cmp.Or(err, query.Explain(host.Name(), label, result.Without("ending").Err()))
	return parseRuns(result.List).last(works), err
}

// LastWords returns the last error of a static pod that does not run, or of the kubelet about it; empty if there is none.
func LastWords(ctx context.Context, host *remote.Host, pod string) (diagnosis.Quote, error) {
	run, err := readRun(ctx, host, "pod:"+pod, false)
	return run.Quote, err
}

func (h *Host) logSource() string {
	if h.unit().IsPod() {
		return "pod:etcd"
	}
	return "unit:" + h.unit().Name
}

// readHostWitness is not asked while the member runs and has what it needs.
func readHostWitness(ctx context.Context, h *Host, facts diagnosis.Facts) Reading[diagnosis.Quote] {
	source := "needs:" + h.unit().Name
	switch {
	case facts.MissingMount != "":
		source = "mount:" + facts.MissingMount
	case facts.Installation.KubeletStopped:
		source = "unit:kubelet"
	case facts.Running:
		return Reading[diagnosis.Quote]{}
	case h.unit().IsPod():
		source = h.logSource()
	}
	run, err := readRun(ctx, h.Remote, source, false)
	if err == nil && run.Quote.Line == "" {
		err = absent("no log has an error")
	}
	return readingOf(run.Quote, err)
}

// runs is the output of witness.sh.
type runs struct {
	name     string
	now      time.Time
	restarts int
	// recent have their last lines. phases reach further back, for a unit.
	recent, phases []run
	// kubelet has what the present kubelet says about a pod.
	kubelet run
}

func parseRuns(sections section.List) (r runs) {
	for _, s := range sections {
		switch s.Name {
		case "now":
			r.now = unixTime(s.Output)
		case "restarts":
			r.name = s.Subject
			if count, err := strconv.Atoi(s.Text()); err == nil {
				r.restarts = count
			}
		case "phases":
			r.phases = runsOfUnit(s.Output)
		case "journal":
			r.recent = runsOfUnit(s.Output)
		case "container":
			r.recent = append(r.recent, runOfContainer(s.Output))
		case "ending":
			r.recent[len(r.recent)-1].end = endOfContainer(s.Output)
		case "kubelet":
			all := runsOfUnit(s.Output)
			r.kubelet = all[len(all)-1]
		}
	}
	return r
}

func (r runs) last(works bool) diagnosis.Run {
	result := diagnosis.Run{Restarts: r.restarts, Crashes: min(r.crashes(), r.restarts+1)}
	if works && result.Crashes < diagnosis.ManyCrashes {
		return diagnosis.Run{}
	}
	padded := append([]run{{}, {}}, r.recent...)
	before, last := padded[len(padded)-2], padded[len(padded)-1]
	// The next attempt of a program that fails at each start has not come to its error yet.
	attempts := !last.served && !last.stopped && r.now.Sub(before.lastTime()) < startGrace
	if last.end == "" && (works || (attempts && before.failed() && !before.served)) {
		last = before
	}
	if last.failed() {
		result.End = last.end
	}
	result.DiffersFrom = last.differentPeers()
	source, quoted := r.name, last.quote(r.now)
	for _, longer := range r.phases {
		if quoted.text == "" && last.failed() && longer.failed() && longer.lastTime().Sub(last.lastTime()).Abs() < time.Second {
			quoted = longer.quote(r.now)
		}
	}
	if told := r.kubelet.complaintAfter(last.lastTime()); quoted.text == "" && !works {
		source, quoted = "the kubelet", told
	}
	if quoted.text != "" {
		result.Quote = diagnosis.Quote{Source: source, Time: quoted.time, Line: quoted.message()}
	}
	return result
}

var backOff = regexp.MustCompile(`back-off (\w+) restarting failed container`)

// crashes leaves out failed starts, which end with their cause, and all before a stop on request.
func (r runs) crashes() (count int) {
	crashed := func(one run) bool {
		return one.served && one.failed() && r.now.Sub(one.lastTime()) < diagnosis.CrashWindow
	}
	for _, one := range r.phases {
		if one.stopped {
			count = 0
		} else if crashed(one) {
			count++
		}
	}
	// The kubelet keeps only the last container that has ended. It waits 10 s after the second end in a row, and then twice as long each time.
	for _, l := range r.kubelet.lines {
		match := backOff.FindStringSubmatch(l.text)
		if match != nil && r.now.Sub(l.time) < diagnosis.CrashWindow && slices.ContainsFunc(r.recent, crashed) {
			if wait, err := time.ParseDuration(match[1]); err == nil {
				count = 1 + bits.Len(uint(wait/(10*time.Second)))
			}
		}
	}
	return count
}
