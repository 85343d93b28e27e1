package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"muster/kvserver/test/chaos/cluster"
	"muster/kvserver/test/chaos/report"
)

// idleSize is how many members the cluster has that nobody works with.
const idleSize = 3

var errElected = errors.New("the idle cluster elected a new leader without a fault")

// calmEpisodes breaks nothing: clients work with one cluster, another one is idle,
// and neither may change its leader.
func calmEpisodes(ctx context.Context, o options) (results *report.Run, err error) {
	o.disks = false // no disk is to fail
	ignore := func(string, string) {}
	idle, err := cluster.Start(cluster.Options{
		Dir: filepath.Join(o.dir, "idle"), Binary: o.musterd, Size: idleSize, Token: "idle",
		Notify: ignore, Exited: func(member, why string, _ bool) { fmt.Printf("%s of the idle cluster exited: %s\n", member, why) },
	})
	if err != nil {
		return report.NewRun(o.seed), fmt.Errorf("start the idle cluster: %w", err)
	}
	defer func() { err = errors.Join(err, idle.Close()) }()
	starting, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	if _, err := idle.Healthy(starting); err != nil {
		return report.NewRun(o.seed), err
	}
	_, before := idle.Leader()
	results, err = episodes(ctx, o, nil)
	if _, after := idle.Leader(); after != before {
		err = errors.Join(err, fmt.Errorf("%w: the term changed from %d to %d", errElected, before, after))
	}
	return results, err
}
