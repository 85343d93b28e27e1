package clusters

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"muster/provision"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/engine"
	"muster/provision/plan"
	"muster/provision/simulated"
)

var (
	planSeeds = flag.Int("provision.seeds", 3, "number of random clusters whose plans are compared with what apply does")
	planSeed  = flag.Uint64("provision.seed", 1, "the first seed; 0 for a random one")
)

// disturbances are what people do to a host, as commands of its console.
var disturbances = []string{
	"rm /etc/muster/pki/server.crt",
	"rm /etc/muster/pki/peer.key",
	"chmod 0666 /etc/muster/pki/ca.crt",
	"chmod 0755 /etc/muster/pki",
	"rm /usr/local/bin/etcdctl",
	"rm /usr/local/bin/etcdutl; ln -sfn /bin/true /usr/local/bin/etcdutl",
	"chmod 0700 /usr/local/bin/musterctl",
	"mkdir -p /srv && mv -fT /usr/local/bin/musterctl /srv/musterctl && ln -sfn /srv/musterctl /usr/local/bin/musterctl",
	"systemctl stop musterd",
	"systemctl disable musterd",
	"echo '# a remark' >> /etc/systemd/system/musterd.service",
	"echo broken > /etc/muster/pki/peer.crt",
	"rm -f /etc/systemd/system/musterd-backup.timer",
	"rm -rf /var/lib/muster",
	"rm -f /etc/muster/cluster.json",
}

// randomInventory loads an inventory of the first hosts with random settings.
func (l *lab) randomInventory(r *rand.Rand, hosts int) string {
	var b strings.Builder
	var flags []string
	for _, f := range []string{"heartbeat-interval: \"150\"", "snapshot-count: \"5000\"", "auto-compaction-retention: \"1h\"", "max-txn-ops: \"256\""} {
		if r.IntN(2) == 0 {
			flags = append(flags, f)
		}
	}
	if len(flags) > 0 {
		fmt.Fprintf(&b, "server:\n  flags: {%s}\n", strings.Join(flags, ", "))
	}
	if r.IntN(3) == 0 {
		fmt.Fprintf(&b, "backup: {directory: /var/backups/muster, keep: %d}\n", 1+r.IntN(5))
	}
	if r.IntN(3) == 0 {
		fmt.Fprintf(&b, "pki: {extraSANs: [etcd-%d.example.com]}\n", r.IntN(3))
	}
	l.loadHosts(b.String(), l.hosts[:hosts]...)
	return fmt.Sprintf("%d hosts\n%s", hosts, &b)
}

// tree is every file, directory and link on a host, by path, except what running programs write.
func (l *lab) tree(h *simulated.Host) map[string]string {
	l.t.Helper()
	found := map[string]string{}
	root := h.Path("/")
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err
		}
		name := "/" + strings.TrimPrefix(strings.TrimPrefix(path, root), "/")
		switch {
		case name == "/run", name == "/var/tmp", name == "/var/log", name == "/tmp", strings.Contains(name, "journal"), strings.HasSuffix(name, ".wants"):
			return filepath.SkipDir
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		text := info.Mode().String()
		switch {
		case info.Mode()&fs.ModeSymlink != 0:
			target, err := os.Readlink(path)
			if err != nil {
				return err
			}
			text = "link to " + target
		case info.Mode().IsRegular():
			content, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			sum := sha256.Sum256(tokenSuffix.ReplaceAll(content, nil)) // it is chosen after the plan
			text += " " + hex.EncodeToString(sum[:])
		}
		found[name] = text
		if name == "/var/lib/muster" {
			return filepath.SkipDir
		}
		return nil
	})
	if err != nil {
		l.t.Fatal(err)
	}
	return found
}

var tokenSuffix = regexp.MustCompile(`\+[0-9a-f]{16}\b`)

// changed are the paths that differ between two trees, with what is there now.
func changed(before, after map[string]string) map[string]string {
	paths := map[string]string{}
	for path, text := range after {
		if before[path] != text {
			paths[path] = text
		}
	}
	for path := range before {
		if _, ok := after[path]; !ok {
			paths[path] = ""
		}
	}
	return paths
}

// mustListExactly compares the files that were changed on a host with the plan.
func (l *lab) mustListExactly(p *plan.Plan, h *simulated.Host, made map[string]string) {
	l.t.Helper()
	listed := map[string]plan.Change{}
	for _, c := range p.Of(h.Name()) {
		if c.Action == plan.Note || c.Kind == plan.Service || c.Kind == plan.Account || c.Task == plan.EnableUnit {
			continue
		}
		if earlier, ok := listed[c.Name]; !ok || earlier.Content == "" {
			listed[c.Name] = c
		}
		if _, ok := made[c.Name]; !ok {
			l.t.Errorf("%s was not changed, but the plan lists %s", c.Name, c)
		}
	}
	hasAccount := slices.ContainsFunc(p.Of(h.Name()), func(c plan.Change) bool { return c.Kind == plan.Account })
	for path, now := range made {
		isParent := func(c plan.Change) bool { return c.Kind == plan.Directory && strings.HasPrefix(c.Name, path+"/") }
		if hasAccount && (path == "/etc/passwd" || path == "/etc/group") || slices.ContainsFunc(p.Of(h.Name()), isParent) {
			continue
		}
		isOfRun := path == "/etc/muster/operations.jsonl" || strings.HasPrefix(path, "/var/lib/muster.before-repair")
		if isOfRun && !p.Empty() || path == "/etc/muster/last-seen.json" { // the record of the run, its snapshot, and the revision
			continue
		}
		c, ok := listed[path]
		if !ok {
			l.t.Errorf("%s: the plan does not list the change of %s to %q", h.Name(), path, now)
		}
		if c.Content != "" && !strings.HasSuffix(now, c.Content) {
			l.t.Errorf("%s has other content than was planned: %s, not %s", path, now, c.Content)
		}
	}
}

// For random inventories and host states, apply makes exactly the changes that the plan lists,
// or stops before the first one; and then there is nothing left to do.
func TestApplyMakesExactlyThePlannedChanges(t *testing.T) {
	t.Parallel()
	first := *planSeed
	if first == 0 {
		first = rand.Uint64N(1 << 32)
	}
	for seed := first; seed < first+uint64(*planSeeds); seed++ {
		t.Run(fmt.Sprintf("seed %d", seed), func(t *testing.T) {
			t.Parallel()
			r := rand.New(rand.NewPCG(seed, 0))
			l := newLab(t, 3)
			for round := range 5 {
				inventory := l.randomInventory(r, 1+r.IntN(3))
				var disturbed []string
				for range r.IntN(3) {
					i, what := r.IntN(len(l.cluster.Hosts)), disturbances[r.IntN(len(disturbances))]
					if round > 0 && exists(t, l.hosts[i].Path("/etc/muster")) {
						l.console(l.hosts[i], what+" || :")
						disturbed = append(disturbed, l.hosts[i].Name()+": "+what)
					}
				}
				t.Logf("round %d: %s%s", round, inventory, strings.Join(disturbed, "\n"))
				if !l.applyAsPlanned() {
					return // the hosts need a decision
				}
			}
		})
	}
}

// applyAsPlanned applies the current plan and compares what was done with it. It returns false when
// a host was refused or left out.
func (l *lab) applyAsPlanned() bool {
	t := l.t
	t.Helper()
	before := make([]map[string]string, len(l.hosts))
	for i, h := range l.hosts {
		before[i] = l.tree(h)
	}
	p, err := provision.Plan(l.context(), l.cluster, l.opts)
	if p != nil {
		l.opts.Approved = p.Fingerprint()
		defer func() { l.opts.Approved = "" }()
	}
	report, applied := l.apply()
	var unplanned *converge.UnplannedError
	made := make([]map[string]string, len(l.hosts))
	for i, h := range l.hosts {
		made[i] = changed(before[i], l.tree(h))
	}
	switch {
	case p == nil:
		if applied == nil {
			t.Errorf("apply succeeds after the plan was refused: %v", err)
		}
		if changes := l.events.texts(engine.Changed); len(changes) > 0 || slices.ContainsFunc(made, func(m map[string]string) bool { return len(m) > 0 }) {
			t.Errorf("changes after %v: %q, %v", err, changes, made)
		}
		return false
	case errors.As(applied, &unplanned):
		// No member answered before. The plan has to say so, and the rest needs a plan of its own.
		said := func(c plan.Change) bool { return c.Action == plan.Note && c.Kind == plan.Member }
		if n := len(l.events.texts(engine.Changed)); !slices.ContainsFunc(p.Changes, said) || n > p.Len() {
			t.Errorf("%d changes before %v, with the plan %+v", n, applied, p.Changes)
		}
		l.opts.Approved = ""
		return !t.Failed() && l.applyAsPlanned()
	case err != nil: // a host is left out
		if !errors.As(applied, new(*converge.IncompleteError)) {
			t.Fatalf("apply ends with %v after %v", applied, err)
		}
		for i, h := range l.hosts {
			l.mustListExactly(p, h, made[i])
		}
		if changes := l.events.texts(engine.Changed); len(changes) != p.Len() {
			t.Errorf("%d changes were planned, and these made: %q", p.Len(), changes)
		}
		return false
	case applied != nil:
		l.fatal(applied)
	}
	for i, h := range l.hosts {
		l.mustListExactly(p, h, made[i])
	}
	if report.Changes != p.Len() {
		t.Errorf("%d changes were planned and %d made:\n%+v\n%q", p.Len(), report.Changes, p.Changes, l.events.texts(engine.Changed))
	}
	l.opts.Approved = ""
	if next := l.mustPlan(); !next.Empty() {
		t.Errorf("the next plan is not empty: %+v", next.Changes)
	}
	return !t.Failed()
}
