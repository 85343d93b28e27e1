package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestHintForACommandWithoutCertificates(t *testing.T) {
	const flags = "--endpoints https://10.0.0.1:2379 --cacert /p/ca.crt --cert /p/healthcheck-client.crt --key /p/healthcheck-client.key"
	for file, text := range map[string]string{
		"etc/systemd/system/musterd.service": " --advertise-client-urls https://10.0.0.1:2379 \\\n --trusted-ca-file /p/ca.crt \\\n",
		"etc/kubernetes/manifests/etcd.yaml": "- --advertise-client-urls=https://10.0.0.1:2379\n- --trusted-ca-file=/p/ca.crt\n",
	} {
		root := t.TempDir()
		os.MkdirAll(filepath.Join(root, filepath.Dir(file)), 0o700)
		os.WriteFile(filepath.Join(root, file), []byte(text), 0o600)
		for line, want := range map[string]string{
			"get k": flags, "--endpoints https://10.0.0.1:2379 member list": flags,
			"": "", "version": "", "get --help": "", "get k --endpoints=other:2379": "", "get k " + flags: "",
		} {
			if got := memberFlags(root, strings.Fields(line)); got != want {
				t.Errorf("%s, %q: %q, want %q", file, line, got, want)
			}
		}
	}
}
