package errortext

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"muster/cmd/muster/internal/ui/terminal"
	"muster/cmd/muster/internal/usage"
)

func TestReport(t *testing.T) {
	for name, c := range map[string]struct {
		started bool
		err     error
		code    int
		text    string
	}{
		"nothing": {true, nil, ExitOK, ""},
		"failure": {true, errors.New("reach controller-0: timeout"), ExitFailed, "error: reach controller-0: timeout\n"},
		"with a hint": {true, fmt.Errorf("apply: %w", hinting{"is sshd running?"}), ExitFailed,
			"error: apply: failed\nhint: is sshd running?\n"},
		"empty hint": {true, hinting{}, ExitFailed, "error: failed\n"},
		"usage":      {true, usage.Error(errors.New("no such file"), "name one"), ExitUsage, "error: no such file\nhint: name one\n"},
		"command line": {false, errors.New("unknown flag"), ExitUsage,
			"error: unknown flag\nhint: run muster --help for the commands and their flags\n"},
		"interrupt": {true, fmt.Errorf("upload to controller-1: %w", context.Canceled), ExitFailed,
			"error: upload to controller-1: context canceled\nhint: the command was interrupted; run it again to resume\n"},
	} {
		t.Run(name, func(t *testing.T) {
			var out strings.Builder
			p := &Printer{io: &terminal.Streams{Err: &out}, Started: c.started}
			if code := p.Report(c.err); code != c.code || out.String() != c.text {
				t.Errorf("code %d, want %d; printed\n%swant\n%s", code, c.code, &out, c.text)
			}
		})
	}
}

type hinting struct{ hint string }

func (hinting) Error() string { return "failed" }

func (h hinting) Hint() string { return h.hint }
