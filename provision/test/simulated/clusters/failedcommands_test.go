package clusters

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"muster/provision"
	"muster/provision/hint"
	"muster/provision/internal/collector"
	"muster/provision/internal/engine"
	"muster/provision/simulated"
)

// injectedError is the error text of the command that fails.
const injectedError = "injected failure"

// outcome is what a run has told its user.
type outcome struct {
	// claims are its statements about the cluster. unknown is what it has said of failures.
	claims, unknown []string
}

// varying matches what differs between two runs: times, sizes and the names of temporary files.
var varying = regexp.MustCompile(`[A-Z2-7]{16,}|\d+(\.\d+)?`)

func (o *outcome) claim(format string, args ...any) {
	o.claims = append(o.claims, varying.ReplaceAllString(fmt.Sprintf(format, args...), "N"))
}

func (l *lab) statusOutcome() (o outcome) {
	s := l.status()
	isBusy := false // the load of this machine comes and goes between two runs
	for _, f := range s.Findings {
		switch {
		case f.Code == "not-read":
			o.unknown = append(o.unknown, f.What)
		case strings.HasPrefix(f.Code, "slow-") || f.Code == "member-lags" || f.Code == "frequent-elections":
			isBusy = true
		default:
			o.claim("%s on %s: %s", f.Code, f.Where, f.Next)
		}
	}
	for i, m := range s.Members {
		if isBusy && m.Health == "degraded" {
			m.Health = "ok"
		}
		if m.Health != "unknown" {
			o.claim("member %c is %s", 'a'+i, m.Health)
		}
	}
	if s.Healthy {
		o.claim("the cluster is healthy")
	}
	return o
}

func (l *lab) planOutcome() (o outcome) {
	l.events.reset()
	p, err := provision.Plan(l.context(), l.cluster, l.opts)
	if p != nil {
		for _, c := range p.Changes {
			o.claim("%s %s %s on %s", c.Action, c.Kind, c.Name, c.Host)
		}
	}
	said := l.events.texts(engine.Warning)
	if err != nil {
		said = append(said, err.Error()+"; "+hint.Of(err))
	}
	for _, text := range said {
		if strings.Contains(text, injectedError) {
			o.unknown = append(o.unknown, text)
		} else {
			o.claim("%s", text)
		}
	}
	return o
}

// call is one call of a command: the first, second, ... with these words.
type call struct {
	words  string
	number int32
}

func wordsOf(c simulated.Command) string { return varying.ReplaceAllString(c.String(), "N") }

// failEachCommand fails each call that a run makes on a host, unless an earlier run has had it.
func (l *lab) failEachCommand(name string, h *simulated.Host, run func() outcome, done map[call]bool) {
	run() // the first run records what it has seen, with commands that no later one has
	stop := h.RecordCommands()
	usual := run()
	commands, counts, failed := stop(), map[string]int32{}, 0
	if len(usual.unknown) > 0 {
		l.t.Fatalf("%s: a check fails by itself: %q", name, usual.unknown)
	}
	for _, command := range commands {
		counts[wordsOf(command)]++
		c := call{wordsOf(command), counts[wordsOf(command)]}
		// The shell of the session itself is no command of its script.
		if isSession := command.Name == "sh" && slices.Contains(command.Args, "muster"); isSession || done[c] {
			continue
		}
		done[c] = true
		var calls atomic.Int32
		h.Inject(simulated.Faults{Fail: func(other simulated.Command) *simulated.Failure {
			if wordsOf(other) == c.words && calls.Add(1) == c.number {
				return &simulated.Failure{Stderr: other.Name + ": " + injectedError}
			}
			return nil
		}})
		got := run()
		if calls.Load() >= c.number {
			failed++
		}
		if problem := got.compare(usual); problem != "" {
			l.t.Errorf("%s, with a failure of call %d of %.100q: %s", name, c.number, command, problem)
		}
	}
	h.Inject(simulated.Faults{})
	if l.t.Logf("%s: %d of %d calls have failed in turn", name, failed, len(commands)); failed == 0 {
		l.t.Errorf("%s: no command has failed", name)
	}
}

// compare allows a run with a failed command to say less than the usual one, if it names the failure. It must not say more.
func (o outcome) compare(usual outcome) string {
	without := func(all, others []string) []string {
		return slices.DeleteFunc(slices.Clone(all), func(claim string) bool { return slices.Contains(others, claim) })
	}
	added, lost := without(o.claims, usual.claims), without(usual.claims, o.claims)
	isNamed := slices.ContainsFunc(o.unknown, func(text string) bool { return strings.Contains(text, injectedError) })
	switch {
	case len(added) > 0:
		return fmt.Sprintf("it claims %q", added)
	case !isNamed && len(lost)+len(o.unknown) > 0:
		return fmt.Sprintf("it does not name the failure; it omits %q and says %q", lost, o.unknown)
	}
	return ""
}

// A failed command must not pass for an answer. The commands are those that the runs execute, so a new one needs no change here.
func TestEachFailedCommandIsNamedOrHarmless(t *testing.T) {
	t.Parallel()
	const backup = "backup: {schedule: daily}\n"
	for topology, stopMember := range map[string]string{
		"external": "systemctl stop musterd",
		"stacked":  "mv -fT /etc/kubernetes/manifests/etcd.yaml /etc/kubernetes/etcd.yaml",
	} {
		install := func(t *testing.T, hosts int) *lab {
			l := newLab(t, hosts, func(_ int, o *simulated.HostOptions) { o.Kubelet = topology == "stacked" })
			l.load("topology: " + topology + "\n" + backup)
			l.mustApply()
			return l
		}
		t.Run(topology+" plan", func(t *testing.T) {
			t.Parallel()
			l := install(t, 1) // a run takes a third of the time with one member
			l.failEachCommand("plan", l.hosts[0], l.planOutcome, map[call]bool{})
		})
		t.Run(topology+" status", func(t *testing.T) {
			t.Parallel()
			l, ofStatus := install(t, 1), map[call]bool{}
			l.failEachCommand("status", l.hosts[0], l.statusOutcome, ofStatus)

			l = install(t, 3)
			l.console(l.hosts[1], stopMember)
			l.await("two members that serve", func() bool {
				s := l.status()
				return s.Verdict.Serving == 2 && s.Verdict.Writes == "yes" && s.Members[1].ID == ""
			})
			l.failEachCommand("status with a stopped member", l.hosts[1], l.statusOutcome, ofStatus)
		})
	}
}

// readingOutcome is for a reading that has either its answer or an error.
func readingOutcome(answer any, err error) (o outcome) {
	if err != nil {
		o.unknown = []string{err.Error()}
	} else {
		o.claim("%+v", answer)
	}
	return o
}

// These scripts run only beside a kube-apiserver, a backup directory or an etcd, or for exec, doctor and adopt.
func TestEachFailedCommandOfTheRarerReadings(t *testing.T) {
	t.Parallel()
	t.Run("kube-apiserver", func(t *testing.T) {
		t.Parallel()
		a := apiServer{newLab(t, 2), 1}
		machine := a.hosts[a.host]
		a.loadHosts(fmt.Sprintf("kubernetes: {apiservers: [{name: api, address: 127.0.0.1, ssh: {port: %d, hostKey: %q}}]}\n",
			machine.Ports().SSH, machine.Fingerprint()), a.hosts[0])
		a.mustApply()
		a.usesDelivered(a.cluster.Hosts[0].ClientURL())
		a.failEachCommand("status of a kube-apiserver", machine, a.statusOutcome, map[call]bool{})
	})
	t.Run("single readings", func(t *testing.T) {
		t.Parallel()
		l := newLab(t, 2)
		l.mustApply()
		l.console(l.hosts[0], `mkdir -p /etc/cron.d /etc/kubernetes/manifests
			echo '0 * * * * root /usr/local/bin/save' >/etc/cron.d/save; echo etcdctl snapshot save >/usr/local/bin/save
			echo 'kind: Pod' >/etc/kubernetes/manifests/other.yaml`)
		apiServer{l, 0}.start("/user.slice/session-1.scope", "0")
		for i, h := range l.hosts {
			l.console(h, fmt.Sprintf("mkdir -p /mnt/backup/a1; echo >/mnt/backup/a1/log-%d.zst", i))
		}
		l.load("backup: {to: /mnt/backup}\n")
		s, ctx := l.state("status"), l.context()
		for _, h := range s.Hosts {
			l.must(engine.Connect(ctx, h))
		}
		h := s.Hosts[0]
		for name, read := range map[string]func() (any, error){
			"what a command has left": func() (any, error) { return collector.ReadAftermath(ctx, h.Remote, "id") },
			"an interrupted command":  func() (any, error) { return collector.ReadUnfinished(ctx, h.Remote) },
			"the size of a node":      func() (any, error) { return collector.ReadRoom(ctx, h.Remote, collector.Node{}) },
			"keys":                    func() (any, error) { return h.ReadSecret(ctx, "read", []string{"/etc/cron.d/save"}) },
			"jobs": func() (any, error) {
				jobs := collector.ReadJobs(ctx, collector.TargetHost(h), "/var/lib/etcd", "etcd.service")
				return jobs.OrZero(), jobs.Err()
			},
			"processes": func() (any, error) {
				running := collector.ReadRunning(ctx, collector.TargetHost(h))
				return running.OrZero(), running.Err()
			},
			"the backup directory": func() (any, error) {
				dir := collector.ReadBackupDirs(ctx, collector.TargetOf(s.Run)).Hosts[0].BackupDir
				return dir.OrZero(), dir.Err()
			},
		} {
			l.failEachCommand(name, l.hosts[0], func() outcome { return readingOutcome(read()) }, map[call]bool{})
		}
	})
}

func TestAFailedSystemctlLeavesTheMemberAlone(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.mustApply()
	l.hosts[1].Inject(simulated.Faults{FailCommands: map[string]string{"systemctl": "Failed to connect to bus"}})
	s := l.mustJudge("yes", "3 of 3 members", "ok", "ok", "ok")
	if f := s.Findings[0]; f.Code != "not-read" || f.Warning || !strings.Contains(f.What, "Failed to connect to bus") {
		t.Errorf("findings: %+v", s.Findings)
	}
	p, err := provision.Plan(l.context(), l.cluster, l.opts)
	l.mustLeaveOut(err, "controller-1")
	if changes := sentences(p, "controller-1"); len(changes) > 0 || !strings.Contains(hint.Of(err), "repair what makes systemctl fail") {
		t.Errorf("the plan has %q, and the hint %q", changes, hint.Of(err))
	}
}
