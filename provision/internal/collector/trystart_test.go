package collector

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"muster/provision/base/section"
)

func TestTrialHasOnlyTheVariablesOfTheUnit(t *testing.T) {
	if _, err := exec.LookPath("timeout"); err != nil {
		t.Skip("needs the command timeout")
	}
	mark := section.NewMark()
	prelude, script := section.Script(tryStartFunction, "try_start '' /usr/bin/env")
	cmd := exec.CommandContext(t.Context(), "sh", "-c", prelude+script)
	cmd.Env = append(os.Environ(), "ETCD_DATA_DIR=/of/the/login")
	cmd.Stdin = strings.NewReader(mark.Input() + "ETCD_LOG_LEVEL=of the unit\n")
	out, err := cmd.CombinedOutput()
	if text := string(out); err != nil || strings.Contains(text, "ETCD_DATA_DIR") || !strings.Contains(text, "ETCD_LOG_LEVEL=of the unit\n") {
		t.Errorf("%v\n%s", err, out)
	}
}
