package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"text/tabwriter"
	"time"

	"muster/kvserver/test/chaos/faults"
)

// plantTimeout is how long a planted bug may stay unnoticed.
const plantTimeout = 10 * time.Minute

// plants are the build tags of musterd that switch one protection off each.
var plants = []string{
	"plant_missing_fsync",
	"plant_early_ack",
	"plant_unconfirmed_reads",
	"plant_verifyleader",
	"plant_dropped_event",
	"plant_applied_apart",
	"plant_deposed_revoke",
	"plant_wiped_member",
	"plant_sealed_segment",
	"plant_proposed_twice",
	"plant_watch_gap",
	"plant_lost_identity",
	"plant_uncovered_reads",
	"plant_commit_before_sync",
}

func (o *options) chosenPlants() []string {
	if o.plant != "" {
		return []string{o.plant}
	}
	return plants
}

var errUnnoticed = errors.New("the checks did not find every planted bug")

// findPlants shows that the checks work: it looks for each planted bug as for any
// other fault, and prints what found it.
func findPlants(ctx context.Context, o options, kinds []faults.Kind) error {
	o.failures, o.time = 1, plantTimeout
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "\ntag\tfound by\tafter\tseed")
	var missed error
	dir := o.dir
	for _, tag := range o.chosenPlants() {
		fmt.Printf("\n%s\n", tag)
		o.dir = filepath.Join(dir, tag)
		o.musterd = filepath.Join(o.dir, "musterd")
		if err := os.MkdirAll(o.dir, 0o700); err != nil {
			return err
		}
		if err := build(ctx, o.musterd, tag); err != nil {
			return err
		}
		begun := time.Now()
		results, err := episodes(ctx, o, kinds)
		if err != nil {
			return err
		}
		found := strings.Join(results.Broken(), ", ")
		if found == "" {
			found, missed = "nothing", errUnnoticed
		}
		fmt.Fprintf(table, "%s\t%s\t%v\t%d\n", tag, found, time.Since(begun).Round(time.Second), o.seed)
	}
	return errors.Join(table.Flush(), missed)
}
