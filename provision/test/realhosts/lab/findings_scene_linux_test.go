package lab

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/provision"
)

// patience is how long a finding may take to appear or to end.
const patience = 90 * time.Second

// scene is the cluster of a row, with what its operator can do. The inventory is muster.yaml.
type scene struct {
	*hosts
	// row ends before the cluster does.
	row   testing.TB
	store *s3
	base  string // the inventory with which each row begins
}

// sh runs a script on the workstation.
func (s *scene) sh(script string, args ...string) string {
	s.t.Helper()
	return s.workstation.Must(script, args...)
}

// root runs a script on some hosts.
func (s *scene) root(script string, hosts ...int) {
	s.t.Helper()
	for _, i := range hosts {
		s.machines[i].Must(script)
	}
}

var (
	asksToProceed = regexp.MustCompile(`^muster (apply|replace|reset|certs rotate-ca)\b`)
	asksToLose    = regexp.MustCompile(`^muster (restore|recover)\b`)
)

// confirmed adds the flag that a script needs for a command.
func confirmed(command string) string {
	return asksToLose.ReplaceAllString(asksToProceed.ReplaceAllString(command, "$0 --yes"), "$0 --yes-lose-writes lab")
}

// run runs a command of muster, which has to succeed.
func (s *scene) run(command string) string {
	s.t.Helper()
	began := time.Now()
	script := "timeout 300 " + confirmed(command)
	if asksToLose.MatchString(command) { // the second attempt accepts the risks that the first one has named
		again := "timeout 300 " + asksToLose.ReplaceAllString(confirmed(command), "$0 $$codes")
		script += ` 2>refusal && cat refusal >&2 || { cat refusal >&2; codes=$(grep -o -m 1 -e '--accept-risk [a-z,-]*' refusal) && ` + again +
			"; }"
	}
	out := s.sh(script)
	s.t.Logf("%s: %s", command, since(began))
	return out
}

// follow runs the next command of a finding. Commands that examine the cluster may exit with 1.
func (s *scene) follow(f provision.Finding) {
	s.t.Helper()
	switch f.Command {
	case "":
		s.t.Fatalf("%s has no next command", f.Code)
	case "status", "doctor":
		s.sh("timeout 300 " + f.Next + " || [ $? = 1 ]")
	default:
		s.run(f.Next)
	}
}

// runs is the fix that consists of a command in the remedy.
func runs(command string) func(*scene, provision.Finding) {
	return func(s *scene, f provision.Finding) {
		s.t.Helper()
		if !strings.Contains(f.Remedy, command) {
			s.t.Fatalf("the remedy does not name %s", command)
		}
		s.run(command)
	}
}

// onHost is the cause that consists of a script on one host.
func onHost(i int, script string) func(*scene) {
	return func(s *scene) { s.root(script, i) }
}

// fixOnHost is the fix that consists of a script on one host.
func fixOnHost(i int, script string) func(*scene, provision.Finding) {
	return func(s *scene, _ provision.Finding) { s.root(script, i) }
}

func (s *scene) inventoryText() string {
	text, err := os.ReadFile(filepath.Join(s.state, "muster.yaml"))
	s.check(err)
	return string(text)
}

func (s *scene) resetInventory() { s.workstation.Write("muster.yaml", s.base) }

// edit replaces the first match of a regular expression in the inventory.
func (s *scene) edit(pattern, text string) {
	s.t.Helper()
	old := s.inventoryText()
	at := regexp.MustCompile(pattern).FindStringIndex(old)
	if at == nil {
		s.t.Fatalf("no %s in the inventory:\n%s", pattern, old)
	}
	s.workstation.Write("muster.yaml", old[:at[0]]+text+old[at[1]:])
}

// useSpare boots a fourth machine, and makes it the only controller of the inventory.
func (s *scene) useSpare() {
	s.names, s.machines = append(s.names, "spare"), append(s.machines, nil)
	s.create(3)
	s.edit(`controllers:\n([- ].*\n)+`, "controllers: [{name: spare, address: "+s.address(3)+"}]\n")
}

// report is the JSON of the commands that have findings.
type report struct {
	Findings, Warnings, Open []provision.Finding
	green                    bool
}

func (r report) all() []provision.Finding { return slices.Concat(r.Findings, r.Warnings, r.Open) }

func (r report) String() string {
	text := fmt.Sprintf("%d findings", len(r.all()))
	for _, f := range r.all() {
		text += fmt.Sprintf("\n%s at %s: %s\n\tfix: %s", f.Code, f.Where, f.What, f.Remedy)
	}
	return text
}

// incidental are the findings that a busy machine, or the restarts of an earlier row, can cause.
var incidental = []string{"slow-disk", "slow-processor", "member-lags", "frequent-elections", "slow-network", "short-timeouts"}

// ask returns the findings of a command, without the incidental ones of other codes than one.
func (s *scene) ask(command, code string) (r report, _ error) {
	out, failed := s.workstation.Run("timeout 300 " + confirmed("muster "+cmp.Or(command, "status")) + " -o json 2>errors")
	for objects := json.NewDecoder(strings.NewReader(out)); ; {
		if err := objects.Decode(&r); err != nil {
			return r, fmt.Errorf("%w in: %s%s", err, out, s.sh("cat errors"))
		}
		if command != "apply" || !objects.More() { // the report of apply is its last object
			break
		}
	}
	ignored := func(f provision.Finding) bool { return f.Code != code && slices.Contains(incidental, f.Code) }
	r.Findings, r.Warnings, r.green = slices.DeleteFunc(r.Findings, ignored), slices.DeleteFunc(r.Warnings, ignored), failed == nil
	return r, nil
}

func (s *scene) expectFirst(command, code string) (first provision.Finding) {
	s.t.Helper()
	eventually(s.t, patience, code+" as the first finding", func() error {
		r, err := s.ask(command, code)
		if err != nil {
			return err
		}
		if all := r.all(); len(all) == 0 || all[0].Code != code {
			return fmt.Errorf("%v", r)
		}
		first = r.all()[0]
		return nil
	})
	return first
}

// figures are the times, sizes and IDs in a cause, which differ from one look to the next.
var figures = regexp.MustCompile(`\S*\d\S*`)

// expectInMail runs the daily job. It must name the cause and the fix of a finding, unless that has ended or it has repaired it.
func (s *scene) expectInMail(f provision.Finding) {
	s.t.Helper()
	job := "timeout 300 muster certs renew --quiet --timeout 2s 2>&1"
	if f.Command == "certs renew" { // the members may need time for the repair
		job = "timeout 300 muster certs renew --quiet 2>&1"
	}
	mail, failed := s.workstation.Run(job)
	if hasProblem := regexp.MustCompile(`(?m)^\S+: problem: `); hasProblem.MatchString(mail) && failed == nil {
		s.t.Errorf("the daily job has exited with 0 after a problem:\n%s", mail)
	}
	has := func(f provision.Finding) bool {
		cause, text := strings.TrimSuffix(f.What, "; "+f.Quote), figures.ReplaceAllString(mail, "N")
		return strings.Contains(text, figures.ReplaceAllString(cause, "N")) && strings.Contains(text, figures.ReplaceAllString(f.Remedy, "N"))
	}
	if has(f) {
		return
	}
	r, err := s.ask("status", f.Code)
	s.check(err)
	lasting := slices.DeleteFunc(r.all(), func(now provision.Finding) bool { return now.Code != f.Code || now.Where != f.Where })
	if len(lasting) > 0 && !slices.ContainsFunc(lasting, has) {
		s.t.Errorf("the daily job lacks %s: %s\nIt has printed:\n%s", f.Code, lasting[0].What, mail)
	}
	if len(lasting) == 0 {
		s.t.Logf("%s has not outlasted the daily job", f.Code)
	}
}

// expectGreen waits until status succeeds, and the command that has reported the finding is content.
func (s *scene) expectGreen(of row) {
	s.t.Helper()
	ended := of.code
	if of.lasts {
		ended = ""
	}
	for _, command := range slices.Compact([]string{cmp.Or(of.by, "status"), "status"}) {
		eventually(s.t, patience, "a green "+command, func() error {
			r, err := s.ask(command, ended)
			// Many accidents end the member, and that stays a warning for an hour.
			remains := func(f provision.Finding) bool { return f.Code != "member-restarted" }
			if err == nil && (command == "status" && !r.green || slices.ContainsFunc(r.all(), remains)) {
				return fmt.Errorf("%v", r)
			}
			return err
		})
	}
}

// tidy undoes what a row has left, and reports why the cluster cannot show a finding again.
func (s *scene) tidy(code string) error {
	if s.inventoryText() != s.base {
		s.resetInventory()
		if _, err := s.workstation.Run("timeout 300 muster apply --yes"); err != nil {
			return err
		}
	}
	for _, m := range s.machines {
		if _, err := m.Run("systemctl reset-failed musterd; rm -rf " + dataDir + ".*"); err != nil {
			return err
		}
	}
	if !slices.Contains(incidental, code) { // the previous row has seen that the others are gone
		return nil
	}
	r, err := s.ask("status", code)
	if err == nil && len(r.all()) > 0 {
		return fmt.Errorf("%v", r)
	}
	return err
}

// leader returns the number of the host whose member leads.
func (s *scene) leader() (leader int) {
	s.t.Helper()
	eventually(s.t, patience, "a leader", func() error {
		for leader = range s.machines {
			client := s.connect(leader)
			ctx, cancel := s.call()
			status, err := client.Status(ctx, s.endpoint(leader))
			cancel()
			_ = client.Close()
			if err == nil && status.Leader == status.Header.MemberId {
				return nil
			}
		}
		return errors.New("no member leads")
	})
	return leader
}

func (s *scene) follower() int { return (s.leader() + 1) % 3 }

// call returns the context of one request.
func (s *scene) call() (context.Context, context.CancelFunc) {
	return context.WithTimeout(s.t.Context(), 5*time.Second)
}

// request repeats a request to one member until it succeeds: a busy machine causes elections.
func (s *scene) request(host int, what string, send func(context.Context, *clientv3.Client) error) {
	s.t.Helper()
	client := s.connect(host)
	defer client.Close()
	eventually(s.t, patience, what, func() error {
		ctx, cancel := s.call()
		defer cancel()
		return send(ctx, client)
	})
}

func (s *scene) put(host int, key, value string) {
	s.t.Helper()
	s.request(host, "a write", func(ctx context.Context, c *clientv3.Client) error {
		_, err := c.Put(ctx, key, value)
		return err
	})
}

func (s *scene) memberID(host int) (id uint64) {
	s.t.Helper()
	s.request(host, "the ID of a member", func(ctx context.Context, c *clientv3.Client) error {
		status, err := c.Status(ctx, s.endpoint(host))
		if err == nil {
			id = status.Header.MemberId
		}
		return err
	})
	return id
}

// whileStopped runs a script on some hosts while all their members are stopped.
func (s *scene) whileStopped(script string, hosts ...int) {
	s.t.Helper()
	s.root(stopMember, hosts...)
	s.root(script, hosts...)
	s.root(startMember, hosts...)
}

const (
	stopMember  = "systemctl stop musterd"
	startMember = "systemctl start --no-block musterd"
)
