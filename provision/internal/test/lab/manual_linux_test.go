package lab

import (
	"cmp"
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"muster/provision/internal/test/testenv/realhost"
)

var (
	update = flag.Bool("lab.update", false, "write the output of the commands into the pages of the manual")
	inPart = flag.Bool("lab.part", false, "set by TestManual for the process that runs one of its parts")
)

const (
	// omitted stands for lines of an output that a page does not show.
	omitted = "...\n"
	// question is answered with the name of the cluster if the page shows it.
	question = "Type the name of the cluster to continue: "
)

var (
	// example has the marker with the opening fence, the argument of the marker, the language and the content.
	example = regexp.MustCompile("(?s)(<!-- make test-manual(?:: ([^\n]+))? -->\n```(console|yaml)\n)(.*?)```")
	// waiting matches lines that depend on the moment at which muster has looked.
	waiting = regexp.MustCompile(`(?m)^.* waiting: .*\n`)
	// varying matches what differs between two runs: numbers with their units, IDs, times and roles.
	varying     = regexp.MustCompile(`\S*\d\S*( [KMG]?i?B\b)?|not verified yet|last verification unknown|verified|leader|follower|degraded|\bok\b|s\b| +`)
	openPoint   = regexp.MustCompile(`(?m)^  [a-z]+(-[a-z]+)+:`)
	pointInTime = regexp.MustCompile(`--at \S+`)
)

// part runs a subtest in a process with a network of its own. The parts run at once, because they mostly wait.
func part(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) {
		needHosts(t)
		if *inPart {
			test(t)
			return
		}
		t.Parallel()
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
		r.follow("docs/tutorial.md", "docs/troubleshooting.md", "docs/certificates.md", "docs/partial-restore.md", "docs/backup-restore.md", "README.md")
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
	part(t, "adoption", func(t *testing.T) {
		r := newReader(t, 11, 12, 13)
		r.startEtcd()
		r.Must("muster adopt root@10.240.0.1{1,2,3}")
		r.follow("docs/adopt.md")
	})
}

// follow runs the marked examples of pages. CONTRIBUTING.md describes the markers.
func (r *reader) follow(pages ...string) {
	for _, page := range pages {
		file := filepath.Join("../../../..", page)
		text, err := os.ReadFile(file)
		if err != nil || !example.Match(text) {
			r.t.Fatalf("%s has no example: %v", page, err)
		}
		fresh := example.ReplaceAllStringFunc(string(text), r.followBlock)
		if *update {
			if err := os.WriteFile(file, []byte(fresh), 0o644); err != nil {
				r.t.Fatal(err)
			}
		}
	}
}

// followBlock returns an example with the output of this run.
func (r *reader) followBlock(block string) string {
	parts := example.FindStringSubmatch(block)
	ran, argument, language, content := parts[1], parts[2], parts[3], parts[4]
	if language == "yaml" {
		r.editInventory(cmp.Or(argument, "muster.yaml"), content)
		return block
	}
	if argument != "" {
		r.cause(argument)
	}
	for _, step := range regexp.MustCompile(`(?m)^\$ `).Split(content, -1)[1:] {
		command, documented, _ := strings.Cut(step, "\n")
		command = pointInTime.ReplaceAllString(command, "--at "+r.beforeMistake)
		out := r.run(command, strings.Contains(documented, question))
		shown, missing := excerpt(out, documented)
		if *update {
			r.t.Logf("$ %s\n%s", command, out)
			if !strings.Contains(documented, omitted) {
				shown, missing = out, nil
			}
		}
		if len(missing) > 0 {
			r.t.Errorf("%s does not print %q; correct the page, or run make test-manual TESTFLAGS=-lab.update\n%s", command, missing, out)
		}
		for _, point := range openPoint.FindAllString(out, -1) {
			if strings.Contains(out, "still open") && !strings.Contains(shown, point) {
				r.t.Errorf("the page hides the open point %q of %s", point, command)
			}
		}
		ran += "$ " + command + "\n" + shown
	}
	return ran + "```"
}

// editInventory writes a copy of muster.yaml in which section replaces the top-level key that it begins with.
func (r *reader) editInventory(name, section string) {
	key, _, _ := strings.Cut(section, ":")
	former := regexp.MustCompile(`(?m)^` + key + `:.*\n( .*\n)*`)
	r.Write(name, former.ReplaceAllString(r.Must("cat muster.yaml"), "")+section)
}

// run returns the standard output of a command. One that asks reads from a terminal, and its standard error is included.
func (r *reader) run(command string, asks bool) string {
	_, code, _ := strings.Cut(command, "# exits with ")
	script := `bash -c "$1" 2>.errors || code=$?`
	if asks {
		script = `script -qec "exec >.output 2>&1; $1" /dev/null <<<prod >.errors || code=$?; cat .output`
	}
	out, err := r.Run(`code=0; `+script+`; [[ " $2 " = *" $code "* ]] || { cat .errors; exit 1; }`, command, cmp.Or(code, "0"))
	if err != nil {
		r.t.Fatalf("%s: %v", command, err)
	}
	out = strings.NewReplacer(r.Dir, "/srv/etcd", question, question+"prod\n").Replace(out)
	return waiting.ReplaceAllString(out, "")
}

// excerpt returns the lines of out that correspond to the documented ones, and the documented lines
// that out lacks. out may have further lines, such as the warning of a slow disk.
func excerpt(out, documented string) (shown string, missing []string) {
	printed := slices.Collect(strings.Lines(out))
	for line := range strings.Lines(documented) {
		constant := varying.ReplaceAllString(line, "")
		i := slices.IndexFunc(printed, func(p string) bool { return varying.ReplaceAllString(p, "") == constant })
		switch {
		case line == omitted, line == "\n":
		case i < 0:
			missing = append(missing, line)
		default:
			line = printed[i]
			printed = slices.Delete(printed, i, i+1)
		}
		shown += line
	}
	return shown, missing
}

func TestExcerpt(t *testing.T) {
	const out = "restored in 3s\nwarning: slow disk\nnode-0 is ok\nnode-1 is ok\n"
	shown, missing := excerpt(out, "restored in 9s\n...\nnode-7 is ok\nnode-8 is ok\nnode-9 is ok\n")
	if want := "restored in 3s\n...\nnode-0 is ok\nnode-1 is ok\nnode-9 is ok\n"; shown != want {
		t.Errorf("the excerpt is %q, want %q", shown, want)
	}
	if want := []string{"node-9 is ok\n"}; !slices.Equal(missing, want) {
		t.Errorf("%q is missing, want %q", missing, want)
	}
}
