// This program compiles against commit 191a323. Do not change it: it stands for the programs of
// users. Arguments: an empty directory, and the directory of musterd and musterctl.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"

	"muster/provision"
	"muster/provision/adoption"
	"muster/provision/engine"
	"muster/provision/inventory"
	"muster/provision/preflight"
	"muster/provision/recovery"
	"muster/provision/remote"
	"muster/provision/restore"
	"muster/provision/simulated"
	"muster/provision/snapshot"
)

type counter struct{ changes atomic.Int64 }

func (c *counter) Report(e engine.Event) {
	if e.Kind == engine.Changed {
		c.changes.Add(1)
	}
}

var (
	_ func(context.Context, *inventory.Cluster, provision.Options) (*adoption.Takeover, error) = provision.CheckAdoption

	_ = provision.AdoptOptions{Confirm: func(_ context.Context, t adoption.Takeover) (bool, error) { return len(t.Hosts) > 0, nil }}
	_ = provision.RecoverOptions{Confirm: func(f recovery.Find) (bool, error) { return f.Copies[0] != recovery.Copy{}, nil }}
)

func main() {
	if err := run(context.Background(), os.Args[1], os.Args[2]); err != nil {
		fmt.Println("error:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, dir, programs string) error {
	hosts, err := simulated.StartCluster(simulated.ClusterOptions{Dir: dir, Hosts: 1})
	if err != nil {
		return err
	}
	defer hosts.Close()
	file, err := os.Open(hosts.Inventory)
	if err != nil {
		return err
	}
	defer file.Close()
	cluster, _, err := inventory.Load(hosts.Inventory, file, inventory.AllowLoopback())
	if err != nil {
		return err
	}
	events := &counter{}
	var reporter engine.Reporter = events
	o := provision.Options{BinaryDir: programs, Reporter: reporter, SSH: remote.Options{SSHDir: dir, ConfigFiles: []string{}, AgentSocket: "none"}}

	hosts.Hosts[0].Inject(simulated.Faults{Machine: "riscv64"})
	_, err = provision.Apply(ctx, cluster, o)
	var failure *provision.Failure
	var early *preflight.Error
	if !errors.As(err, &failure) || !errors.As(err, &early) {
		return fmt.Errorf("apply on an unsupported host: %v", err)
	}
	var causes engine.Errors = failure.Errors
	fmt.Println("refused:", len(causes), early.Problems[0].Host)
	hosts.Hosts[0].Inject(simulated.Faults{})

	report, err := provision.Apply(ctx, cluster, o)
	if err != nil {
		return err
	}
	fmt.Println("applied:", report.Status.Healthy, events.changes.Load() > 0)

	saved, err := provision.Backup(ctx, cluster, o, snapshot.Place{Dir: filepath.Join(dir, "snapshots")})
	if err != nil {
		return err
	}
	_, err = provision.Restore(ctx, cluster, o, provision.RestoreOptions{File: saved.Path, Confirm: func(loss restore.Loss) (bool, error) {
		fmt.Println("asked:", loss.Cluster, loss.Aside[0].Host)
		return false, nil
	}})
	fmt.Println("declined:", errors.Is(err, engine.ErrDeclined))

	status, err := provision.GetStatus(ctx, cluster, o)
	if err != nil {
		return err
	}
	fmt.Println("healthy:", status.Healthy)
	return nil
}
