package lifecycle

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/provision"
	"muster/provision/internal/host/baseline"
	"muster/provision/test/support/testenv/realhost"
)

var (
	blindChanges = flag.Int("blind.changes", 0, "number of random changes on one cluster of each topology")
	blindFrom    = flag.Int("blind.from", 0, "number of the first change")
)

// TestBlindChanges breaks what a seed picks from muster's picture of a machine. A restart shows whether the change
// does harm. If it does, status must name the thing, before that restart and after it. Otherwise it must add no problem.
// The test then does what status says. Every third time it makes two changes at once.
func TestBlindChanges(t *testing.T) {
	if *blindChanges == 0 {
		t.Skip("make test-blind runs it")
	}
	seed := cmp.Or(*firstSeed, 1+rand.Uint64N(1e6))
	for name, stacked := range map[string]bool{"external": false, "stacked": true} {
		t.Run(name, func(t *testing.T) {
			l := newLife(t, plan{
				layout:  layout{members: 3, disk: true, stacked: stacked, pods: stacked, bucket: stacked},
				network: network{private: true, extra: "none", family: "IPv4", naming: "addresses"},
			}, seed)
			m := l.installMembers()[0]
			if !stacked { // only this machine gets a kube-apiserver
				all := l.readInventory()
				plane := all[0]["kubernetes"].(document)
				plane["apiservers"] = plane["apiservers"].([]any)[:1]
				l.writeInventory(all)
			}
			l.plane.manager = m // so that no controller manager is started
			l.plane.start(m)
			l.muster("apply --yes") // saves the keys of Kubernetes
			l.clusterIsWell()
			for i := *blindFrom; i < *blindFrom+*blindChanges; i++ {
				l.random = rand.New(rand.NewPCG(seed, uint64(i)))
				l.breakBlindly(m, i%3 == 2, fmt.Sprintf("seed %d, change %d", seed, i))
			}
		})
	}
}

func (l *life) breakBlindly(m *realhost.Host, pair bool, title string) {
	items := l.pictureOf(m)
	b := l.causeBreakage(m, items, breakage{})
	if pair {
		b = b.with(l.causeBreakage(m, items, b))
	}
	title += ": " + b.title
	var before, after provision.Status
	if !b.restarts {
		before = l.anyStatus()
	}
	harms := false
	for _, program := range b.programs {
		harms = harms || !l.startsAgain(m, program)
	}
	// A member can work and still have become useless to the kube-apiserver.
	harms = harms || (!holdsWithin(5*time.Second, func() bool { return l.serves(m, apiServer) }) && !l.startsAgain(m, apiServer))
	right := func() bool {
		after = l.anyStatus()
		return (harms && namesThing(after, b.names)) || (!harms && after.Healthy)
	}
	switch {
	case harms && !b.restarts && !namesThing(before, b.names):
		l.t.Errorf("%s does harm, and before the restart status says:\n%s", title, said(before))
	case !holdsWithin(30*time.Second, right):
		l.t.Errorf("%s (harm: %v), and status says:\n%s", title, harms, said(after))
	}
	commands, outcome := l.followStatus(m, title)
	l.logf("%s%s (harm: %v; after %q %s)\n%s", summary, title, harms, commands, outcome, said(after))
	l.undoBreakage(m, b, title, len(commands) > 0)
}

// undoBreakage also follows a repair, which may have left a second change, or have made the earlier files outdated.
func (l *life) undoBreakage(m *realhost.Host, b breakage, title string, repaired bool) {
	m.Must(b.undo + "\nsystemctl daemon-reload")
	for _, program := range b.programs {
		if !l.startsAgain(m, program) && repaired {
			l.followStatus(m, title+", undone")
		}
		if !holdsWithin(startPatience, func() bool { return l.serves(m, program) }) {
			l.fatalf("%s: the %s does not recover:\n%s", title, program, said(l.anyStatus()))
		}
	}
	if !holdsWithin(5*time.Second, func() bool { return l.serves(m, apiServer) }) { // it would wait long before it connects again
		l.startsAgain(m, apiServer)
	}
	if repaired {
		l.muster("apply --yes")
	}
	var after provision.Status
	if !holdsWithin(startPatience, func() bool { after = l.anyStatus(); return len(after.Findings) == 0 }) {
		l.fatalf("%s: status stays:\n%s", title, said(after))
	}
}

func holdsWithin(patience time.Duration, holds func() bool) bool {
	for deadline := time.Now().Add(patience); !holds(); <-time.After(time.Second) {
		if time.Now().After(deadline) {
			return false
		}
	}
	return true
}

// anyStatus leaves out the warnings that the restarts of the test cause.
func (l *life) anyStatus() (s provision.Status) {
	out, failed := l.Run(roleVariable + " muster status -o json 2>/dev/null")
	l.check(json.NewDecoder(strings.NewReader(out)).Decode(&s))
	if s.Healthy != (failed == nil) {
		l.fatalf("status says healthy: %t, and ends with %v", s.Healthy, failed)
	}
	s.Findings = slices.DeleteFunc(s.Findings, func(f provision.Finding) bool {
		return f.Warning && (slices.Contains(ofBusyMachine, f.Code) || f.Code == "member-restarted" || f.Code == "frequent-elections")
	})
	return s
}

// said has the causes, and the changes that the text of status shows.
func said(s provision.Status) (text string) {
	for _, f := range s.Findings {
		text += fmt.Sprintf("    %s on %s: %s\n", f.Code, f.Where, f.What)
	}
	for _, c := range s.Changes[:min(5, len(s.Changes))] {
		text += fmt.Sprintf("    changed on %s: %s\n", c.Machine, c.What)
	}
	return text
}

// namesThing is content with one change of a pair, because the other one may be harmless.
func namesThing(s provision.Status, things []string) bool {
	return len(s.Findings) > 0 && slices.ContainsFunc(things, func(thing string) bool { return strings.Contains(said(s), thing) })
}

func (l *life) pictureOf(m *realhost.Host) []baseline.Item {
	var all map[string]baseline.Picture
	l.check(json.Unmarshal([]byte(l.Must("cat "+mainCluster+"-backups/.pictures1.json")), &all))
	return all[m.Name+" "+m.Address].Items
}

const memberProgram = "musterd"

// startsAgain restarts a program, and reports whether it works then.
func (l *life) startsAgain(m *realhost.Host, program string) bool {
	restart := "systemctl stop --no-block $name; pkill -9 -x $name; systemctl stop $name; systemctl reset-failed $name; systemctl start --no-block $name"
	ended := `[ "$(systemctl show -p NRestarts --value $name)" != 0 ] || systemctl is-failed $name || [ "$(systemctl show -p LoadState --value $name)" != loaded ]`
	name, patience := program, 45*time.Second
	if l.pods { // a new kubelet does not wait after earlier crashes
		name = strings.Replace(program, memberProgram, "etcd", 1)
		restart = `systemctl stop kubelet; pkill -9 -x $name; while pgrep -x $name; do sleep 0.1; done
truncate -c -s 0 /var/log/pods/*/$name/*.log; systemctl reset-failed kubelet; systemctl start kubelet`
		ended = `! grep -qs "^kind: Pod" ` + manifests + `/$name.yaml || grep -sqE ' F ([Ee]rror: |F[0-9]{4} |.*"command failed")' /var/log/pods/*/$name/*.log`
	} else if program == memberProgram {
		patience = 15 * time.Second
	}
	m.Must("set +e; name=" + name + "\n" + restart + "; true")
	works := false
	holdsWithin(patience, func() bool {
		_, lasts := m.Run("name=" + name + "\n" + ended)
		works = l.serves(m, program)
		return works || lasts == nil
	})
	return works
}

// serves asks a program as its clients do.
func (l *life) serves(m *realhost.Host, program string) bool {
	if program == apiServer {
		_, err := apiOf(m)("GET", "/readyz", "")
		return err == nil || succeeded(lifeClient.Get("https://"+m.Address+":6443/readyz")) //nolint:bodyclose // succeeded closes it
	}
	files := filepath.Join(l.Dir, mainCluster+"-pki", "healthcheck-client")
	identity, err := tls.LoadX509KeyPair(files+".crt", files+".key")
	l.check(err)
	client := apiClient(identity)
	defer client.CloseIdleConnections()
	client.Transport.(*http.Transport).DialContext = func(ctx context.Context, _, address string) (net.Conn, error) {
		return l.controllers[1].Dial(ctx, address)
	}
	return succeeded(client.Get("https://" + l.memberAddress(m) + ":2379/health")) //nolint:bodyclose // succeeded closes it
}
