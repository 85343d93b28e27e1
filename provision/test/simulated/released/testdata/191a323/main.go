// This program was written for commit 191a323, and has been changed only by the steps in CHANGELOG.md: it stands
// for the programs of users. Arguments: an empty directory, and the directory of musterd and musterctl.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"

	"muster/provision"
	"muster/provision/inventory"
	"muster/provision/remote"
	"muster/provision/simulated"
	"muster/provision/snapshot"
)

type counter struct{ changes atomic.Int64 }

func (c *counter) Report(e provision.Event) {
	if e.Kind == provision.EventChanged {
		c.changes.Add(1)
	}
}

var (
	_ func(context.Context, *inventory.Cluster, provision.Options) (*provision.Takeover, error) = provision.CheckAdoption

	_ = provision.AdoptOptions{Confirm: func(_ context.Context, t provision.Takeover) (bool, error) { return len(t.Hosts) > 0, nil }}
	_ = provision.RecoverOptions{Confirm: func(f provision.RecoveryChoice) (bool, error) { return f.Copies[0] != provision.RecoveryCopy{}, nil }}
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
	var reporter provision.Reporter = events
	o := provision.Options{BinaryDir: programs, Reporter: reporter, SSH: remote.Options{SSHDir: dir, ConfigFiles: []string{}, AgentSocket: "none"}}

	hosts.Hosts[0].Inject(simulated.Faults{Machine: "riscv64"})
	_, err = provision.Apply(ctx, cluster, o)
	var failure *provision.Failure
	var early *provision.PreflightError
	if !errors.As(err, &failure) || !errors.As(err, &early) {
		return fmt.Errorf("apply on an unsupported host: %v", err)
	}
	var causes provision.StepErrors = failure.Errors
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
	_, err = provision.Restore(ctx, cluster, o, provision.RestoreOptions{File: saved.Path, Confirm: func(loss provision.Loss) (bool, error) {
		fmt.Println("asked:", loss.Cluster, loss.Aside[0].Host)
		return false, nil
	}})
	fmt.Println("declined:", errors.Is(err, provision.ErrDeclined))

	status, err := provision.GetStatus(ctx, cluster, o)
	if err != nil {
		return err
	}
	fmt.Println("healthy:", status.Healthy)
	return nil
}
