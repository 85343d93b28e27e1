package supervisor

import (
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"
)

// Processes 1 and 2 have the same --data-dir. A directory stands for /proc.
func TestEtcdOfAnotherPodIsNotTheMember(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("the functions need the stat of Linux")
	}
	const both = `set -e
process_starter() { [ "$1" != "${stranger-}" ]; }
ps() { for n in 1 2; do echo "$n etcd --data-dir=$unit_data --initial-advertise-peer-urls=https://host:238$n --name=host"; done; }
mkdir -p "$unit_data" "proc/1/root$unit_data" proc/2
`
	for name, c := range map[string]struct{ script, want string }{
		"one sees the directory of the host": {`ln -s / proc/2/root`, "2"},
		"that one is a user's process":       {`ln -s / proc/2/root; stranger=2`, ""},
		"both have their own directory":      {`mkdir -p "proc/2/root$unit_data"`, ""},
		"the data of the member was deleted": {`mkdir -p "proc/2/root$unit_data"; rmdir "$unit_data"
echo '    - --initial-advertise-peer-urls=https://host:2382' >"$unit_file"`, "2"},
	} {
		dir := t.TempDir()
		functions := strings.ReplaceAll(Functions(hosts(dir)["kubelet"]), "/proc/", "proc/")
		cmd := exec.Command("sh", "-c", functions+both+c.script+"\nunit_pid \"$unit_data\"")
		cmd.Dir, cmd.Stderr = dir, os.Stderr
		if out, err := cmd.Output(); err != nil || strings.TrimSpace(string(out)) != c.want {
			t.Errorf("%s: the member is %q, %v; want %q", name, out, err, c.want)
		}
	}
}
