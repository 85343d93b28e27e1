package simulated_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"muster/provision/simulated"
)

func TestUnknownCommandFailsClose(t *testing.T) {
	for _, tc := range []struct {
		name, script string
		faults       simulated.Faults
		lenient      bool
		fails        bool
	}{
		{name: "called", script: "nft list ruleset 2>/dev/null || true", fails: true},
		{name: "called by its path", script: "/usr/sbin/nft list ruleset", fails: true},
		{name: "looked for", script: "command -v nft || exit 0", fails: true},
		{name: "nested", script: "timeout 5 nft list ruleset", fails: true},
		{name: "typed by a person", script: "nft", lenient: true},
		{name: "removed", script: "nft; ip", faults: simulated.Faults{MissingCommands: []string{"nft", "ip"}}},
		{name: "removed with systemd", script: "systemctl", faults: simulated.Faults{NoSystemd: true}},
		{name: "optional", script: "command -v crictl"},
		{name: "not installed yet", script: "/usr/local/bin/musterd --version"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			h, err := simulated.StartHost(simulated.HostOptions{Name: "a", Dir: t.TempDir(), Lenient: tc.lenient})
			if err != nil {
				t.Fatal(err)
			}
			h.Inject(tc.faults)
			if output, status := h.Console(t.Context(), tc.script); !tc.fails && status != 127 && output != "" {
				t.Errorf("the command was found: status %d, %q", status, output)
			}
			err = h.Close()
			if named := errors.Is(err, simulated.ErrUnknownCommand) && strings.Contains(err.Error(), ": nft ("); named != tc.fails {
				t.Errorf("Close: %v", err)
			}
		})
	}
}

func TestRecordAndFailCommands(t *testing.T) {
	h := newOperator(t).start(t, simulated.HostOptions{})
	h.Console(t.Context(), "hostname")
	h.Inject(simulated.Faults{Fail: func(c simulated.Command) *simulated.Failure {
		if c.String() == "uname -r" {
			return &simulated.Failure{Status: 3, Stderr: "Input/output error"}
		}
		return nil
	}})
	stop := h.RecordCommands()
	output, _ := h.Console(t.Context(), `umask 077; command -v id >/dev/null; uname -s; e=$(timeout 5 uname -r 2>&1 >/dev/null); echo "$? $e"`)
	var got []string
	for _, c := range stop() {
		got = append(got, c.String())
	}
	if want := []string{"uname -s", "timeout 5 uname -r", "uname -r"}; !slices.Equal(got, want) {
		t.Errorf("recorded %q, want %q", got, want)
	}
	if want := "Linux\n3 Input/output error\n"; output != want {
		t.Errorf("printed %q, want %q", output, want)
	}
}
