package collector

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestWhatIsPendingAfterACommand(t *testing.T) {
	for _, c := range []struct{ before, now, want string }{
		{"", "", ""},
		{"", "asked", "asked for a reboot"},
		{"", "rebooted\nasked", ""},
		{"", "delayed", "shuts down when"},
		{"delayed", "rebooted\ndelayed", "shuts down when"},
		{"", "logind-silent", "does not say"},
		{"logind-silent", "logind-silent", ""},
		{"logind-silent", "logind-silent\nasked", "asked for a reboot"},
	} {
		parse := func(lines string) Aftermath {
			return parseAftermath(sectionsOf("§" + strings.ReplaceAll(lines, "\n", "\n§")))
		}
		got := parse(c.now).Pending(parse(c.before))
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestWhichCallsAskForAReboot(t *testing.T) {
	// The programs get other names, so that no PATH and no path in the script leads to a real one.
	played := strings.NewReplacer("reboot", "played_reboot", "shutdown", "played_shutdown", "systemctl", "played_systemctl").Replace
	dir := t.TempDir()
	for _, name := range []string{"touch", "rm"} {
		program, err := exec.LookPath(name)
		if err := errors.Join(err, os.Symlink(program, filepath.Join(dir, name))); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"reboot", "shutdown", "systemctl"} {
		if err := os.WriteFile(filepath.Join(dir, played(name)), []byte("#!/bin/sh\nexit ${STATUS:-0}\n"), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	for command, want := range map[string]bool{
		"reboot": true, "shutdown -r now": true, "systemctl --no-wall reboot": true, "systemctl kexec": true,
		"export STATUS=143; reboot || true": true, "reboot; export STATUS=3; systemctl is-active x || true": true,
		"export STATUS=1; reboot || true": false, "shutdown -r +5; shutdown -c": false, "reboot --help": false,
		"systemctl restart kexec": false, "systemctl reboot --dry-run": false, "shutdown --show": false,
	} {
		mark := filepath.Join(t.TempDir(), "mark")
		cmd := exec.Command("/bin/sh", "-euc", played(rebootFunctions+command))
		cmd.Env = []string{"PATH=" + dir, played("muster_reboot_mark=") + mark}
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", command, err, out)
		}
		if _, err := os.Stat(mark); (err == nil) != want {
			t.Errorf("%s: want a mark: %v; got %v", command, want, err)
		}
	}
}
