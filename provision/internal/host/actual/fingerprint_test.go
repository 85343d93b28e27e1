package actual

import "testing"

func TestArchitecture(t *testing.T) {
	for machine, want := range map[string]string{"x86_64": "amd64", "aarch64": "arm64", "riscv64": "", "i686": "", "": ""} {
		if got := (Facts{Machine: machine}).Architecture(); got != want {
			t.Errorf("%s: %q, want %q", machine, got, want)
		}
	}
}
