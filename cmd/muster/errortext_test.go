package main

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"muster/provision"
	"muster/provision/engine"
	"muster/provision/hint"
	"muster/provision/remote"
)

func TestErrorText(t *testing.T) {
	refused := hint.Add(errors.New("connection refused"), "start sshd")
	full := hint.Add(errors.New("the disk is full"), "delete files")
	unknown := &remote.HostKeyError{Host: "a", Reason: "host key is not known", Unknown: true}
	failed := func(causes ...error) error {
		f := &provision.Failure{Operation: "apply"}
		for _, err := range causes {
			f.Errors = append(f.Errors, &engine.Error{Step: "connect", Err: err})
		}
		return f
	}
	for name, c := range map[string]struct {
		err        error
		text, hint string
	}{
		"no hint": {errors.New("it failed"), "it failed", ""},
		"one":     {failed(refused), "apply failed: connect: connection refused", "start sshd"},
		"one hint for all": {failed(refused, refused),
			"apply failed: 2 hosts failed\n  connect: connection refused\n  connect: connection refused", "start sshd"},
		"different hints": {failed(refused, full, errors.New("it failed")),
			"apply failed on 3 hosts:\n  connect: connection refused\n    hint: start sshd\n  connect: the disk is full\n    hint: delete files\n  connect: it failed",
			"correct the causes and run the same command again"},
		"a new host": {failed(unknown, refused),
			"apply failed on 2 hosts:\n  connect: a: host key is not known\n  connect: connection refused\n    hint: start sshd",
			"run muster trust: it shows the keys of new hosts and adds them to the inventory"},
	} {
		t.Run(name, func(t *testing.T) {
			if got := errorText(c.err); got != c.text {
				t.Errorf("text\n%s\nwant\n%s", got, c.text)
			}
			if got := finalHint(c.err); got != c.hint {
				t.Errorf("hint %q, want %q", got, c.hint)
			}
		})
	}
}

func TestDetailsText(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	f := &provision.Failure{Operation: "apply", Errors: []*engine.Error{{Step: "ready", Host: "a", Err: errors.New("it does not start")}}}
	f.Diagnoses = []provision.Diagnosis{{Host: "a", Unit: "ActiveState=failed", Journal: []string{"Starting"}}}
	if got := detailsText(f); got != f.Details() {
		t.Errorf("short details are shown as\n%s", got)
	}
	for range 10 {
		f.Diagnoses[0].Journal = append(f.Diagnoses[0].Journal, "Starting", `{"level":"error","msg":"stopped","error":"the disk is full"}`, "Failed with result 'exit-code'.")
	}
	message, path, found := strings.Cut(detailsText(f), "details: ")
	if want := "a: error stopped  error=\"the disk is full\"\n"; !found || message != want {
		t.Errorf("%q, want %q", message, want)
	}
	if text, err := os.ReadFile(strings.TrimSpace(path)); err != nil || string(text) != f.Details() {
		t.Errorf("the file has\n%s (%v)", text, err)
	}
}

func TestASharedCauseIsPrintedOnce(t *testing.T) {
	hosts := []string{"n1", "n11", "n2"}
	got := mergeCauses("3 hosts failed\n  connect: n1 (10.0.0.1:22): connect: dial tcp 10.0.0.1:22: connect: refused\n    hint: start sshd\n"+
		"  connect: n2: timeout\n"+
		"  connect: n11 (10.0.0.11:22): connect: dial tcp 10.0.0.11:22: connect: refused\n    hint: start sshd", hosts)
	if want := "3 hosts failed\n  connect: n1, n11: refused\n    hint: start sshd\n  connect: n2: timeout"; got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

const refusedDial = "%s (192.0.2.%d:22): connect: dial tcp 192.0.2.1:22: connect: connection refused"

func TestLostHalf(t *testing.T) {
	dial := &engine.Error{Step: "connect", Err: fmt.Errorf(refusedDial, "a", 1)}
	other := &engine.Error{Step: "connect", Err: errors.New("the host refuses the offered key")}
	for name, c := range map[string]struct {
		causes []*engine.Error
		want   bool
	}{
		"one of three":   {[]*engine.Error{dial}, false},
		"two of three":   {[]*engine.Error{dial, dial}, true},
		"refused logins": {[]*engine.Error{other, other, dial}, false},
	} {
		if got := lostHalf(&provision.Failure{Errors: c.causes}, 3); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestShortStatusHasTheAddressesOfLostHosts(t *testing.T) {
	var s provision.Status
	for i, host := range []string{"a", "b"} {
		s.Findings = append(s.Findings, provision.Finding{Where: host, Code: "host-unreachable", What: fmt.Sprintf(refusedDial, host, i+1)})
	}
	var out strings.Builder
	printBriefStatus(&out, s)
	if want := "problem: a, b: no SSH connection to 192.0.2.1:22, 192.0.2.2:22: connection refused\n"; !strings.Contains(out.String(), want) {
		t.Errorf("%q is not in\n%s", want, &out)
	}
}
