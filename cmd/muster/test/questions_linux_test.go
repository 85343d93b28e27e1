package test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"muster/cmd/muster/internal/inventories"
	"muster/kvserver/report"
	"muster/provision"
	"muster/provision/test/support/installers"
)

// formOnScreen matches the rows from the title of a form to its question.
var formOnScreen = regexp.MustCompile(`(?m)^[A-Z].*\n(  .*\n)+(Continue|Type the name).*\n`)

// progressNotes matches what stands between an answer and the progress display. It depends on the leader, and on timing.
var progressNotes = regexp.MustCompile(`(?s)((?:Continue\? \[y/N\] y|to continue: practice)\n).*?(controller-\d  done)`)

// questionScreens is the part of TestScreens for the dangerous commands. It also runs the undo that a form names.
func (w *workstation) questionScreens(t *testing.T, dir string, screen func(name, from string, args ...string) string) {
	w.muster = filepath.Join(t.TempDir(), "muster") // ctl needs musterctl beside it
	if err := installBeside(w.muster, w.programs); err != nil {
		t.Fatal(err)
	}
	installing := func(args ...string) []string { return append(args, "--binary-dir", w.programs) }
	asks := func(name, from string, args ...string) {
		t.Helper()
		rows := screen(name, from, args...)
		forms := formOnScreen.FindAllString(rows, -1)
		if len(forms) == 0 || strings.Contains(rows, "error: ") {
			t.Fatalf("%s has not asked, or has failed:\n%s", name, rows)
		}
		for _, form := range forms {
			if strings.Count(form, "\n")-strings.Count(form, os.TempDir()) > 10 { // a path of this test can take a row
				t.Errorf("the question of %s has more than ten rows:\n%s", name, form)
			}
		}
	}
	run := func(want string, args ...string) string {
		t.Helper()
		output := w.onTerminal(t, dir, args)
		mustContain(t, output, want)
		return output
	}

	// One member is down, so the next one takes the quorum.
	asks("exec-stop", "", "exec", "controller-0", "--", "systemctl", "stop", "musterd")
	if output := run("", "exec", "--", "systemctl", "stop", "musterd"); output != "" {
		t.Errorf("exec asks about a cluster without a quorum:\n%s", output)
	}
	asks("recover", "", installing("recover")...)
	asks("exec-restart", "", "exec", "--", "systemctl", "restart", "musterd")
	run("is verified", installing("apply")...)
	piped, _ := w.command("plan", "-f", filepath.Join(dir, inventories.DefaultFile), "--binary-dir",
		w.stamped(t, "+next")).Output() // exits with 2
	mustContain(t, string(piped), "\nserver: musterd "+report.Release()+" -> ")
	run("verified", "backup", "before.db")
	run("OK", "ctl", "--", "put", "later", "write")
	asks("restore", "", installing("restore", "before.db")...)
	asks("remove", "", "remove", "controller-2")
	asks("replace", "", installing("replace", "controller-2")...)
	asks("rotate-ca", "Step 2", "certs", "rotate-ca")

	run("/usr/local/bin/musterd\n", "remove", "controller-2", "--data", "-o", "wide")
	w.unknownKeyScreen(t, dir, screen)

	run("OK", "ctl", "--", "put", "precious", "only-here")
	asks("reset", "", "reset")
	run("is verified", installing("apply")...)
	asks("reset-data", "", "reset", "--data")
	if output := run("", "exec", "--", "systemctl", "stop", "musterd"); strings.Contains(output, "Continue?") {
		t.Errorf("exec asks about hosts without members:\n%s", output)
	}
	saved, _ := filepath.Glob(filepath.Join(dir, "practice-backups", "before-reset", "*.db"))
	if len(saved) != 1 {
		t.Fatalf("reset has saved %q", saved)
	}
	mustContain(t, run("is restored", installing("restore", saved[0])...), "the source is ")
	run("only-here", "ctl", "--", "get", "precious")

	file := w.oldCluster(t)
	asks("adopt", "", installing("adopt", "-f", file)...)
	asks("adopt-undo", "", "adopt", "--undo", "-f", file)
	run("is adopted", installing("adopt", "-f", file)...)
}

// unknownKeyScreen adds the last host, whose key it takes out of the inventory.
func (w *workstation) unknownKeyScreen(t *testing.T, dir string, screen func(name, from string, args ...string) string) {
	file := filepath.Join(dir, inventories.DefaultFile)
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	pins := regexp.MustCompile(`hostKey: ("[^"]+"|[^\s,}]+)`).FindAllString(string(text), -1)
	unpinned := strings.Replace(string(text), pins[len(pins)-1], "", 1)
	if err := os.WriteFile(file, []byte(unpinned), 0o600); err != nil {
		t.Fatal(err)
	}
	mustContain(t, w.onTerminal(t, dir, []string{"apply", "--yes", "--binary-dir", w.programs}), "host key is not known", "error: ")
	if after, _ := os.ReadFile(file); string(after) != unpinned {
		t.Errorf("--yes has accepted a key:\n%s", after)
	}
	screen("unknown-key", "Compare them", "apply", "--binary-dir", w.programs)
	if after, _ := os.ReadFile(file); !strings.Contains(string(after), strings.Trim(strings.Fields(pins[len(pins)-1])[1], `"`)) {
		t.Errorf("the inventory lacks the key:\n%s", after)
	}
}

// oldCluster returns an inventory of three hosts on which another installer runs etcd.
func (w *workstation) oldCluster(t *testing.T) string {
	c := simulatedCluster(t)
	old := installers.Cluster{
		Installer: provision.InstallerEtcdadm, Hosts: c.Hosts, Program: mustPrepare(t, etcdProgram), PKI: t.TempDir() + "/pki",
	}
	if _, err := old.Install(t.Context()); err != nil {
		t.Fatal(err)
	}
	return c.Inventory
}
