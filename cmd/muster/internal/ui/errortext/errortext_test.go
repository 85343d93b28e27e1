package errortext

import (
	"errors"
	"os"
	"strings"
	"testing"

	"muster/provision"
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
			f.Errors = append(f.Errors, &provision.StepError{Step: "connect", Err: err})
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
			"apply failed: 2 hosts failed\n  connect: connection refused", "start sshd"},
		"different hints": {failed(refused, full, errors.New("it failed")),
			"apply failed: 3 hosts failed\n  connect: connection refused\n    hint: start sshd\n" +
				"  connect: the disk is full\n    hint: delete files\n  connect: it failed",
			"correct the causes and run the same command again"},
		"a new host": {failed(unknown, refused),
			"apply failed: 2 hosts failed\n  connect: a: host key is not known\n  connect: connection refused\n    hint: start sshd",
			"run muster trust: it shows the keys of new hosts and adds them to the inventory"},
	} {
		t.Run(name, func(t *testing.T) {
			if got := Of(c.err, false); got != c.text {
				t.Errorf("text\n%s\nwant\n%s", got, c.text)
			}
			if got := FinalHint(c.err); got != c.hint {
				t.Errorf("hint %q, want %q", got, c.hint)
			}
		})
	}
}

func TestDetailsText(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	f := &provision.Failure{
		Operation: "apply", Errors: []*provision.StepError{{Step: "ready", Host: "a", Err: errors.New("it does not start")}},
	}
	f.Diagnoses = []provision.Diagnosis{{Host: "a", Unit: "ActiveState=failed", Journal: []string{"Starting"}}}
	if got := Details(f); got != f.Details() {
		t.Errorf("short details are shown as\n%s", got)
	}
	for range 10 {
		f.Diagnoses[0].Journal = append(f.Diagnoses[0].Journal, "Starting",
			`{"level":"error","msg":"stopped","error":"the disk is full"}`, "Failed with result 'exit-code'.")
	}
	message, path, found := strings.Cut(Details(f), "details: ")
	if want := "a: error stopped  error=\"the disk is full\"\n"; !found || message != want {
		t.Errorf("%q, want %q", message, want)
	}
	if text, err := os.ReadFile(strings.TrimSpace(path)); err != nil || string(text) != f.Details() {
		t.Errorf("the file has\n%s (%v)", text, err)
	}
}

func TestASharedCauseIsPrintedOnce(t *testing.T) {
	on := func(host string, err error) *provision.StepError {
		return &provision.StepError{Step: "connect", Host: host, Err: err}
	}
	silent := hint.Add(&remote.UnreachableError{Cause: "connection refused"}, "start sshd")
	noBastion := &remote.UnreachableError{Address: "gate:22", Bastion: true, Cause: "no route to host"}
	refusal := &provision.PreflightError{}
	refusal.Add("a", "no systemd", "install it")
	refusal.Add("a", "the disk is full", "delete files")
	refusal.Add("b", "no systemd", "install it")
	refusal.Add("b", "the disk is almost full", "delete files")
	for want, err := range map[string]error{
		"3 hosts failed\n  connect: a, c: connection refused\n    hint: start sshd\n  connect: b: it broke": &provision.Failure{
			Errors: provision.StepErrors{on("a", silent), on("b", errors.New("b: it broke")), on("c", silent)},
		},
		"2 hosts failed\n  connect: a, b: bastion gate:22: no route to host": provision.StepErrors{on("a", noBastion), on("b", noBastion)},
		"3 problems found before any change\n  a, b: no systemd\n    hint: install it\n  a: the disk is full\n" +
			"  b: the disk is almost full\n    hint: delete files": refusal,
	} {
		if got := Of(err, true); !strings.HasSuffix(got, want) {
			t.Errorf("got\n%s\nwant\n%s", got, want)
		}
	}
	if got := FinalHint(refusal); strings.Contains(got, "install it") {
		t.Errorf("the final hint repeats one of several: %q", got)
	}
	refusal.Problems = []provision.PreflightProblem{refusal.Problems[0], refusal.Problems[2]}
	if got := Of(refusal, false); strings.Contains(got, "install it") {
		t.Errorf("the list repeats the final hint: %q", got)
	}
	if got, want := FinalHint(refusal), "no host was changed; a, b: install it"; got != want {
		t.Errorf("the final hint is %q, want %q", got, want)
	}
}

func TestLostHalf(t *testing.T) {
	silent := &provision.StepError{Err: &remote.UnreachableError{}}
	refused := &provision.StepError{Err: &remote.UnreachableError{Refused: true}}
	bastion := &provision.StepError{Err: &remote.UnreachableError{Bastion: true}}
	for name, c := range map[string]struct {
		causes []*provision.StepError
		want   bool
	}{
		"one of three":   {[]*provision.StepError{silent}, false},
		"two of three":   {[]*provision.StepError{silent, silent}, true},
		"refused logins": {[]*provision.StepError{refused, refused, silent}, false},
		"no bastion":     {[]*provision.StepError{bastion, bastion, bastion}, false},
	} {
		if got := lostHalf(&provision.Failure{Errors: c.causes}, 3); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
