package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"muster/cmd/musterctl/ctlv2"
)

func TestHabitsOfEtcdctl(t *testing.T) {
	slow(t)
	t.Parallel()
	s := &speaker{endpoints: startMusterd(t, 1), dir: t.TempDir()}
	s.client = dial(t, s.endpoints...)
	if err := os.WriteFile(filepath.Join(s.dir, "zeros.db"), make([]byte, 9000), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		text, want string
		fails      bool
	}{
		{"snapshot save s.db", "", false},
		{"--write-out=table snapshot status s.db", "REVISION", false},
		{"--data-dir new snapshot restore s.db --skip-hash-check", "", false},
		{"snapshot status new/member/snap/db -w json", "totalKey", false},
		{"snapshot status zeros.db", "", true},
		{"snapshot verify s.db", `unknown command "verify"`, true},
		{"endpoint --cluster ping", `unknown command "ping"`, true},
		{"member -wtable list", "PEER", false},
	} {
		got, err := s.runAgain(t.Context(), command{text: c.text, fails: c.fails})
		if err != nil || strings.HasPrefix(got, "exit 0\n") == c.fails || !strings.Contains(got, c.want) {
			t.Errorf("%s: %v\n%s", c.text, err, got)
		}
	}
}

func TestV2CommandNamesTheSetting(t *testing.T) {
	slow(t)
	t.Parallel()
	endpoint := startMusterd(t, 1)[0]
	for _, line := range []string{"ls", "set k v", "cluster-health", "member list"} {
		var out strings.Builder
		code := runV2(newV2(false, ctlv2.Streams{Out: &out, Err: &out}), append([]string{"--endpoints", endpoint}, strings.Fields(line)...))
		if code == 0 || !strings.Contains(out.String(), "--enable-v2") {
			t.Errorf("%s: exit %d\n%s", line, code, &out)
		}
	}
}
