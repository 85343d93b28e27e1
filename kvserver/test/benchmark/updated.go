package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// The rows of the part store in which Pods have old versions.
const (
	firstKeysRow     = "a quarter of the Pods just updated: first list of their keys"
	updatedStreamRow = "a quarter of the Pods just updated: list as a stream"
)

var updatedRows = []string{firstKeysRow, updatedStreamRow}

// measureUpdated lists Pods from a store that is in use. A repeated list of the keys finds the caches warm, so each member gets one.
func measureUpdated(ctx context.Context, dir string, k kind, results table, pass func() error) (err error) {
	c, err := startCluster(ctx, dir, k, 3)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.stop()) }()
	var members []*podStore
	for _, m := range c.members {
		client, err := connect(m.clientURL)
		if err != nil {
			return err
		}
		defer func() { _ = client.Close() }()
		members = append(members, &podStore{cluster: c, client: client, results: results})
	}
	const share = 4
	if err := errors.Join(members[0].writePods(ctx, storedPods, 1), members[0].writePods(ctx, storedPods/share, share)); err != nil {
		return err
	}
	for _, s := range members {
		if _, err := s.client.Get(ctx, "none"); err != nil { // the handshake is no part of a list
			return err
		}
	}
	return runSteps(
		func() error { return listAtEach(ctx, members, firstKeysRow, (*podStore).listKeys, pass) },
		func() error { return streamAgain(ctx, members[0], pass) },
	)
}

// streamAgain leaves out the first stream, for which etcd can take several times as long as for later ones.
func streamAgain(ctx context.Context, s *podStore, pass func() error) error {
	if _, err := s.inTurn(ctx, pass, func() error { _, err := s.listStream(ctx); return err }); err != nil {
		return fmt.Errorf("%s: %w", updatedStreamRow, err)
	}
	return listAtEach(ctx, slices.Repeat([]*podStore{s}, listRepeats), updatedStreamRow, (*podStore).listStream, pass)
}

// listAtEach adds the median time of a list, and the mean processor time of the servers.
func listAtEach(ctx context.Context, members []*podStore, row string, list podList, pass func() error) error {
	var times []float64
	first := members[0]
	cpu, err := first.inTurn(ctx, pass, func() error {
		for _, s := range members {
			began := time.Now()
			listed, err := list(s, ctx)
			if times = append(times, milliseconds(began)); err != nil || listed != storedPods {
				return errors.Join(err, fmt.Errorf("the list has %d of %d Pods", listed, storedPods))
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("%s: %w", row, err)
	}
	first.results.add(row, "ms", lowerIsBetter, first.kind.name, median(times))
	first.results.add(row+", server CPU", "ms", lowerIsBetter, first.kind.name, 1000*cpu.Seconds()/float64(len(members)))
	return nil
}

// podList lists the Pods, and returns their number.
type podList func(*podStore, context.Context) (int, error)
