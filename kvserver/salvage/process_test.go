package salvage

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"muster/kvserver/test/support/processes"
)

func TestEtcdThatFailsWhileItStops(t *testing.T) {
	for name, end := range map[string]string{"killed": "kill -KILL $$", "panic": "exit 2"} {
		t.Run(name, func(t *testing.T) {
			program := filepath.Join(t.TempDir(), "etcd")
			script := "#!/bin/sh\ntrap 'kill -KILL $!; wait; " + end + "' TERM\n'" + processes.Etcd(t) + "' \"$@\" &\nwait\n"
			check(t, os.WriteFile(program, []byte(script), 0o700))
			err := Options{Etcd: program}.runEtcd(t.Context(), filepath.Join(t.TempDir(), "data"), 1)
			if err == nil || !strings.Contains(err.Error(), "before it had written its database") {
				t.Errorf("got %v", err)
			}
		})
	}
}
