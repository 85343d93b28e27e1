package lab

import (
	"cmp"
	"errors"
	"flag"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"muster/kvserver/test/support/manual"
	"muster/provision/test/support/testenv"
	"muster/provision/test/support/testenv/realhost"
)

var (
	update = flag.Bool("lab.update", false, "write the output of the commands into the pages of the manual")
	inPart = flag.Bool("lab.part", false, "set by TestManual for the process that runs one of its parts")
)

// terminal in a marker asks for the short form of an output.
const terminal = "terminal"

// yesOrNo is answered with y.
const yesOrNo = "Continue? [y/N] "

var (
	// question is answered with the name of the cluster if the page shows it.
	question = regexp.MustCompile(`Type the name of the cluster to [a-z ]+: `)
	// waiting matches lines that depend on the moment at which muster has looked.
	waiting = regexp.MustCompile(`(?m)^.* waiting: .*\n`)
	// caution matches a warning and an open point.
	caution = regexp.MustCompile(`(^|: )warning: |^ *(\d+\.)? [a-z]+(-[a-z]+)+: `)
	// ofBusyMachine matches the warnings that other tests on this machine can cause, with their fixes.
	ofBusyMachine = regexp.MustCompile(`(?m)^.*warning: .*((is|are) slow|fsync on|leader has changed|behind the leader).*\n(  fix: .*\n)?`)
	pointInTime   = regexp.MustCompile(`--at \S+`)
)

// part runs a subtest in a process with a network of its own. The parts run at once, because they mostly wait.
func part(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) {
		needHosts(t)
		if *inPart {
			test(t)
			return
		}
		if !*update { // a page shows the times of one cluster
			t.Parallel()
		}
		out, err := realhost.Apart(t.Context(), "-lab.part", "-test.run", t.Name()).CombinedOutput()
		t.Logf("%s", out)
		if err != nil {
			t.Error(err)
		}
	})
}

// Each part follows its pages in order, on one cluster.
func TestManual(t *testing.T) {
	part(t, "tutorial", func(t *testing.T) {
		r := newReader(t, 10, 11, 12, 20, 21, 22)
		r.follow("docs/tutorial.md", "docs/runbook.md", "docs/certificates.md", "docs/backup-restore.md", "docs/monitoring.md")
		r.follow("docs/restore.md")
		r.follow("docs/hosts.md") // moves the cluster to other machines
	})
	part(t, "disasters", func(t *testing.T) {
		r := newReader(t, 5, 10, 11, 12)
		r.Must(installWithBackup)
		r.follow("docs/cluster-down.md")
		if out := r.Must("muster ctl -- get greeting"); !strings.HasSuffix(out, "greeting\nhello\n") {
			t.Errorf("the key has not survived the disasters:\n%s", out)
		}
	})
	part(t, "etcd", func(t *testing.T) {
		r := newReader(t, 10, 11, 12)
		r.etcd = testenv.Program(t, "etcd")
		r.follow("docs/tutorial.md", "docs/backup-restore.md", "docs/monitoring.md")
		r.editInventory("muster.yaml", "kubernetes: {}\n") // its machine is lost, too
		r.from, r.until = "lost-cluster", "lost-control-plane"
		r.follow("docs/cluster-down.md")
		if out := r.Must("muster ctl -- get greeting"); !strings.HasSuffix(out, "greeting\nhello\n") {
			t.Errorf("the key has not survived the loss of the cluster:\n%s", out)
		}
	})
	part(t, "pipeline", func(t *testing.T) { newReader(t, 10, 11, 12).followPipeline() })
	part(t, "adoption", func(t *testing.T) {
		r := newReader(t, 11, 12, 13)
		r.startEtcd()
		r.Must("muster adopt root@10.240.0.1{1,2,3}")
		r.follow("docs/adopt.md")
	})
}

// follow runs the marked examples of pages. CONTRIBUTING.md describes the markers.
func (r *reader) follow(pages ...string) {
	for _, name := range pages {
		page, followed := manual.Read(r.t, filepath.Join("../../../..", name)), false
		follows := r.from == ""
		for i, b := range page.Blocks {
			argument, marks := strings.CutPrefix(b.Text, "make test-manual")
			if argument = strings.TrimPrefix(argument, ": "); argument != "" {
				follows = argument == r.from || follows && argument != r.until
			}
			if marks && follows && b.Language == manual.Comment {
				r.onTerminal = name == "docs/tutorial.md" || argument == terminal
				r.followBlock(page.Blocks[i+1], argument)
				followed = true
			}
		}
		if !followed {
			r.t.Fatalf("%s has no marked example", name)
		}
		if *update && r.etcd == "" {
			page.Save()
		}
	}
}

// followBlock gives an example the output of this run.
func (r *reader) followBlock(b *manual.Block, argument string) {
	if b.Language == "yaml" {
		r.editInventory(cmp.Or(argument, "muster.yaml"), b.Text)
		return
	}
	if argument != "" && argument != terminal {
		r.cause(argument)
	}
	ran := ""
	for _, step := range b.Steps() {
		step.Command = pointInTime.ReplaceAllString(step.Command, "--at "+r.beforeMistake)
		if r.etcd != "" {
			r.followWithEtcd(step)
			continue
		}
		output, code := r.shell(step)
		if *update && !strings.Contains(step.Output, manual.Omitted) {
			step.Output = output
		}
		excerpt := step.Run(r.t, func(manual.Step) (string, int) { return output, code })
		for _, line := range excerpt.Hidden {
			if caution.MatchString(line) {
				r.t.Errorf("the page hides this line of %s:\n%s", step.Command, line)
			}
		}
		ran += "$ " + step.Command + "\n" + excerpt.Shown
	}
	b.Text = ran
}

// followWithEtcd compares only the exit code, because the pages show the output with musterd.
func (r *reader) followWithEtcd(step manual.Step) {
	step.Command = strings.Replace(step.Command, "muster init", "muster init --server-binary "+r.etcd, 1)
	output, code := r.shell(step)
	r.t.Logf("$ %s\n%s", step.Command, output)
	step.Output = manual.Omitted
	step.Run(r.t, func(manual.Step) (string, int) { return output, code })
}

// editInventory writes a copy of muster.yaml in which section replaces the top-level key that it begins with.
func (r *reader) editInventory(name, section string) {
	key, _, _ := strings.Cut(section, ":")
	former := regexp.MustCompile(`(?m)^` + key + `:.*\n( .*\n)*`)
	r.Write(name, former.ReplaceAllString(r.Must("cat muster.yaml"), "")+section)
}

// shell returns the standard output of a command. With a terminal or a question, its standard error is included.
func (r *reader) shell(s manual.Step) (output string, code int) {
	script := `bash -c "$1" 2>.errors`
	switch {
	case r.onTerminal: // it is so wide that no line is wrapped, whatever the name of the directory is
		script = `: >.errors; TERM=xterm script -qe -E never -c "stty cols 999 rows 99; $1" /dev/null <<<y`
	case question.MatchString(s.Output):
		script = `trap 'cat .output' EXIT; script -qec "exec >.output 2>&1; $1" /dev/null <<<$'prod\nprod' >.errors` // it may ask twice
	}
	output, err := r.Run(script, s.Command)
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) {
		code = exit.ExitCode()
		r.t.Log(r.Must("cat .errors"))
	} else if err != nil {
		r.t.Fatalf("%s: %v", s.Command, err)
	}
	output = question.ReplaceAllString(output, "${0}prod\n")
	output = manual.OnScreen(strings.NewReplacer(r.Dir, "/srv/etcd", yesOrNo, yesOrNo+"y\n").Replace(output))
	if ofBusyMachine.MatchString(output) {
		output = strings.ReplaceAll(ofBusyMachine.ReplaceAllString(output, ""), " degraded ", " ok       ")
	}
	return waiting.ReplaceAllString(output, ""), code
}
