package lab

import (
	"cmp"
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"muster/provision/internal/test/testenv/realhost"
)

var update = flag.Bool("lab.update", false, "write the output of the commands into the pages of the manual")

// manualPages are followed in this order, on one cluster. The last one moves it to other machines.
var manualPages = []string{"docs/tutorial.md", "docs/certificates.md", "docs/partial-restore.md", "docs/backup-restore.md", "README.md", "docs/hosts.md"}

const exampleStart = "<!-- make test-manual -->\n```console\n"

var (
	example = regexp.MustCompile("(?s)" + exampleStart + ".*?```")
	// waiting matches lines that depend on the moment at which muster has looked.
	waiting = regexp.MustCompile(`(?m)^.* waiting: .*\n`)
	// varying matches what differs between two runs: numbers with their units, IDs, times and roles.
	varying = regexp.MustCompile(`\S*\d\S*( [KMG]?i?B\b)?|not verified yet|last verification unknown|verified|leader|follower|degraded|\bok\b|s\b| +`)
)

func TestManual(t *testing.T) {
	w := newcomer(t, 20, 21, 22)
	for _, page := range manualPages {
		file := filepath.Join("../../../..", page)
		text, err := os.ReadFile(file)
		if err != nil || !example.Match(text) {
			t.Fatalf("%s has no example: %v", page, err)
		}
		fresh := example.ReplaceAllStringFunc(string(text), func(block string) string {
			ran := exampleStart
			for _, step := range strings.Split(strings.TrimSuffix(block, "```"), "\n$ ")[1:] {
				command, documented, _ := strings.Cut(step, "\n")
				ran += "$ " + command + "\n" + runExample(t, w, command, documented)
			}
			return ran + "```"
		})
		if *update {
			if err := os.WriteFile(file, []byte(fresh), 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// runExample returns the standard output of a command. It may have more lines than the manual,
// such as the warning of a slow disk.
func runExample(t *testing.T, w *realhost.Workstation, command, documented string) string {
	t.Helper()
	_, code, _ := strings.Cut(command, "# exits with ")
	out, err := w.Run(`code=0; bash -c "$1" 2>.errors || code=$?; [ $code = "$2" ] || { cat .errors; exit 1; }`, command, cmp.Or(code, "0"))
	if err != nil {
		t.Fatalf("%s: %v", command, err)
	}
	out = waiting.ReplaceAllString(strings.ReplaceAll(out, w.Dir, "/srv/etcd"), "")
	for line := range strings.Lines(documented) {
		if !*update && !strings.Contains(varying.ReplaceAllString(out, ""), varying.ReplaceAllString(line, "")) {
			t.Errorf("%s does not print %q; run make test-manual TESTFLAGS=-lab.update\n%s", command, line, out)
		}
	}
	return out
}
