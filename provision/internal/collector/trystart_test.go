package collector

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestTrialHasOnlyTheVariablesOfTheUnit(t *testing.T) {
	if _, err := exec.LookPath("timeout"); err != nil {
		t.Skip("needs the command timeout")
	}
	cmd := exec.CommandContext(t.Context(), "sh", "-c", tryStartFunction+"try_start '' /usr/bin/env")
	cmd.Env, cmd.Stdin = append(os.Environ(), "ETCD_DATA_DIR=/of/the/login"), strings.NewReader("ETCD_LOG_LEVEL=of the unit\n")
	out, err := cmd.CombinedOutput()
	if text := string(out); err != nil || strings.Contains(text, "ETCD_DATA_DIR") || !strings.Contains(text, "ETCD_LOG_LEVEL=of the unit\n") {
		t.Errorf("%v\n%s", err, out)
	}
}
