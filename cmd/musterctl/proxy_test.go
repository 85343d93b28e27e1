package main

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/kvserver/test/support/loopback"
)

// etcd's proxies forward requests to musterd.
func TestProxies(t *testing.T) {
	t.Parallel()
	endpoint := strings.TrimPrefix(startMusterd(t, 1)[0], "http://")
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	for _, proxy := range []string{"gateway", "grpc-proxy"} {
		t.Run(proxy, func(t *testing.T) {
			address := loopback.Address(t)
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			var said strings.Builder
			process := exec.CommandContext(ctx, program)
			process.Args = []string{"musterctl", proxy, "start", "--endpoints", endpoint, "--listen-addr", address}
			if proxy == "grpc-proxy" {
				process.Args = append(process.Args, "--namespace", "below/", "--advertise-client-url", address, "--data-dir", t.TempDir())
			}
			process.Stdout, process.Stderr = &said, &said
			if err := process.Start(); err != nil {
				t.Fatal(err)
			}
			defer func() {
				_ = process.Process.Kill()
				_ = process.Wait() // it was killed
				if t.Failed() {
					t.Log(said.String())
				}
			}()
			key := "k"
			if _, err := dial(t, address).Put(clientv3.WithRequireLeader(ctx), key, proxy); err != nil {
				t.Fatal(err)
			}
			if proxy == "grpc-proxy" {
				key = "below/k"
			}
			if got := contents(ctx, t, dial(t, endpoint), key); got[""] != proxy {
				t.Errorf("the server has %v", got)
			}
		})
	}
}
