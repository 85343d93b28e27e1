package hostdata

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestImageGoesToTheRuntimeOfTheKubelet(t *testing.T) {
	const inConfig = "containerRuntimeEndpoint: unix:///run/config.sock\n"
	for name, c := range map[string]struct{ flags, config, dropIn, want string }{
		"nothing":       {want: "-n k8s.io"},
		"configuration": {config: inConfig + "# containerRuntimeEndpoint: unix:///run/crio/crio.sock", want: "-a /run/config.sock"},
		"JSON":          {config: `{"containerRuntimeEndpoint": "unix:///run/json.sock", "port": 1}`, want: "-a /run/json.sock"},
		"drop-in":       {config: inConfig, dropIn: "containerRuntimeEndpoint: '/run/drop-in.sock'", want: "-a /run/drop-in.sock"},
		"flag":          {flags: "--container-runtime-endpoint unix:///run/flag.sock", config: inConfig, want: "-a /run/flag.sock"},
		"Docker":        {flags: "--container-runtime-endpoint=unix:///run/cri-dockerd.sock", want: "-n k8s.io"},
	} {
		dir := t.TempDir()
		if err := os.Mkdir(filepath.Join(dir, "site"), 0o700); err != nil {
			t.Fatal(err)
		}
		for file, text := range map[string]string{"config.yaml": c.config, "site/10.conf": c.dropIn} {
			if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		script := strings.ReplaceAll(ImageFunctions, "/var/lib/kubelet", dir) + `
ps() { echo "  7 /usr/bin/kubelet --config$sign$dir/config.yaml --config-dir$sign$dir $flags --v=2"; }
systemctl() { echo 7; }
ctr() { echo "$1 $2"; }
dir=$1 flags=$2 sign=$3
image_ctr images ls`
		for _, sign := range []string{"=", " "} {
			out, err := exec.CommandContext(t.Context(), "sh", "-c", script, "sh", dir, c.flags, sign).CombinedOutput()
			if string(out) != c.want+"\n" {
				t.Errorf("%s, with %q after a flag: ctr gets %q (%v), want %q", name, sign, out, err, c.want)
			}
		}
	}
}
