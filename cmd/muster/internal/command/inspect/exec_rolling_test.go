package inspect

import (
	"context"
	"io"
	"strings"
	"testing"

	"muster/cmd/muster/internal/operation"
	"muster/provision"
)

func TestRollingHintLeavesOutFinishedHosts(t *testing.T) {
	exec := execFlags{returnTimeout: provision.DefaultReturnTimeout}
	exec.Command = []string{"reboot"}
	for _, cause := range []error{context.Canceled, io.EOF} {
		failure := &provision.Failure{Errors: provision.StepErrors{{Step: "run", Err: cause}}}
		for remaining, want := range map[string]string{"c": "muster exec --rolling c -- reboot", "": "has run on all hosts"} {
			got := rollingHint(failure, operation.Flags{}, exec, strings.Fields(remaining))
			if !strings.HasSuffix(got, want) || strings.Contains(got, "again") {
				t.Errorf("%v with the hosts %q left: %s", cause, remaining, got)
			}
		}
	}
}
