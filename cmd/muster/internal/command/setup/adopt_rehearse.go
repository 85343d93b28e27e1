package setup

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/dustin/go-humanize"

	"muster/provision"
	"muster/provision/hint"
	"muster/provision/inventory"
)

func (o *adoptOptions) rehearse(ctx context.Context, how provision.AdoptOptions, cluster *inventory.Cluster) error {
	r, err := provision.RehearseAdoptionWith(ctx, cluster, o.runner.Options(ctx, o.flags.Flags, o.runner.Progress.Lines(o.io.Err)), how)
	if err != nil {
		return o.errors.Explain(err)
	}
	result := struct {
		Kind string `json:"kind"`
		*provision.Rehearsal
	}{"rehearsal", r}
	if err := o.io.Print.Line(result, func(w io.Writer) { printRehearsal(w, r) }); err != nil || r.Hash != "" {
		return err
	}
	return hint.Add(errors.New("the hashes were not compared, because etcd has compacted its revisions meanwhile"), "run the rehearsal again")
}

func printRehearsal(w io.Writer, r *provision.Rehearsal) {
	size := func(bytes int64) string { return humanize.IBytes(uint64(max(bytes, 0))) }
	hash := r.Hash + ", equal in etcd and musterd"
	if r.Hash == "" {
		hash = "NOT COMPARED"
	}
	fmt.Fprintf(w, "%s\nrehearsal with musterd on this workstation:\n", oldMembersText(r.Takeover))
	fmt.Fprintf(w, "  keys    %d at revision %d, equal in etcd and musterd\n", r.Keys, r.Revision)
	fmt.Fprintf(w, "  hash    %s\n", hash)
	fmt.Fprintf(w, "  size    %s as a snapshot, %s in musterd\n", size(r.SnapshotBytes), size(r.DatabaseBytes))
	fmt.Fprintf(w, "  memory  %s after loading; clients add to that\n", size(r.MemoryBytes))
	fmt.Fprintf(w, "  pause   about %.0f s without writes, estimated from %.1f s to save and %.1f s to load\n", r.PauseSeconds, r.SaveSeconds,
		r.LoadSeconds)
	fmt.Fprintf(w, "  flags   %d would be dropped\n\n", len(r.Dropped))
	fmt.Fprintf(w, "%s%sThe copy is deleted, and no host was changed.\n", leftText(r.Dropped), takeoverWarnings(r.Takeover))
}
