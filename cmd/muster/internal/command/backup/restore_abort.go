package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/pflag"

	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/ui/output"
	"muster/cmd/muster/internal/ui/view"
	"muster/cmd/muster/internal/usage"
	"muster/provision"
)

// abortResult is the last line of the JSON output of restore --abort.
type abortResult struct {
	Time    time.Time `json:"time"`
	Kind    string    `json:"kind"`
	Aborted bool      `json:"aborted"`
	Changes int       `json:"changes"`
	// Status is missing unless the old cluster was verified.
	Status *provision.Status `json:"status,omitempty"`
}

// abortRestore does not ask, because no write is lost.
func (o *restoreOptions) abortRestore(ctx context.Context, given *pflag.FlagSet) error {
	selecting := []string{"at", "history", "bump-revision", "new-ca", "copy", "namespace", "prefix", "key", "undo"}
	if given.NArg() > 0 || slices.ContainsFunc(selecting, given.Changed) {
		return usage.Error(errors.New("--abort takes no backup and no selection"), "run muster restore --abort alone")
	}
	if err := o.flags.Check(); err != nil {
		return err
	}
	cluster, err := o.inventory.Load()
	if err != nil {
		return err
	}
	d := o.runner.NewDialog(inventories.HostNames(cluster))
	opts := o.runner.Options(ctx, o.flags, d)
	opts.AskKubernetes = o.io.Format == output.Plain
	d.Resume()
	report, err := provision.AbortRestore(ctx, cluster, opts)
	if err := d.End(err); err != nil {
		return err
	}
	result := abortResult{Time: time.Now(), Kind: "result", Aborted: report.Aborted, Changes: report.Changes, Status: report.Status}
	return o.io.Print.Line(result, func(w io.Writer) {
		switch {
		case !report.Aborted:
			fmt.Fprintf(w, "no restore of cluster %s has stopped the members; nothing was changed\n", cluster.Name)
			fmt.Fprintln(w, o.io.Advice.Complete("next: muster status"))
		case report.Status == nil:
			fmt.Fprintln(w, "the restore is given up, and the hosts have their old data; the old cluster is not verified")
			fmt.Fprintln(w, o.io.Advice.Complete("next: muster status"))
		default:
			fmt.Fprintf(w, "the restore is given up; cluster %s has all its writes, and is verified\n\n", cluster.Name)
			view.PrintMemberTable(w, *report.Status, false)
			fmt.Fprint(w, view.RemainingText(report.Status.Findings))
		}
	})
}
