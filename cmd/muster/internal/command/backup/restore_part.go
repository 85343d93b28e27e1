package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"
	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/cmd/muster/internal/backups"
	"muster/cmd/muster/internal/cli"
	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/operation"
	"muster/cmd/muster/internal/operation/credentials"
	"muster/cmd/muster/internal/ui/output"
	"muster/cmd/muster/internal/ui/paste"
	"muster/cmd/muster/internal/ui/prompt"
	"muster/cmd/muster/internal/ui/textfmt"
	"muster/cmd/muster/internal/usage"
	"muster/pki"
	"muster/provision"
	"muster/provision/base/keyname"
	"muster/provision/inventory"
	"muster/provision/snapshot"
	"muster/provision/snapshot/partial"
	"muster/templates/shellword"
)

// partFlags are the flags with which restore brings back only some keys.
type partFlags struct {
	partial.Selection
	undo string
	yes  bool
}

func (p *partFlags) addTo(f *pflag.FlagSet) {
	f.StringArrayVar(&p.Namespaces, "namespace", nil, "restore only this Kubernetes namespace, while the cluster runs; can be repeated")
	f.StringArrayVar(&p.Prefixes, "prefix", nil, "restore only the keys with this prefix, while the cluster runs; can be repeated")
	f.StringArrayVar(&p.Keys, "key", nil, "restore only this key, while the cluster runs; can be repeated")
	f.BoolVar(&p.Overwrite, "overwrite", false, "partial restore: also reset the keys that have changed")
	f.BoolVarP(&p.yes, "yes", "y", false, "skip the confirmation of a partial restore, or of a repeated drill")
	f.StringVar(&p.EtcdPrefix, "etcd-prefix", "", "partial restore: "+cli.EtcdPrefixUsage)
	f.BoolVar(&p.Dependents, "dependents", false, "partial restore: also restore the objects that the selected ones own")
	f.StringVar(&p.Unverified, "unverified", partial.Refuse, "partial restore: refuse, skip or write the keys that may damage Kubernetes")
	f.StringVar(&p.undo, "undo", "", "undo the partial restore that has printed this file")
}

// wanted reports whether a part is restored. A command line with flags of both kinds of restore,
// or with an empty selection, is an error: it must not replace the whole cluster.
func (p *partFlags) wanted(f *pflag.FlagSet) (bool, error) {
	given := func(names ...string) string {
		if i := slices.IndexFunc(names, f.Changed); i >= 0 {
			return "--" + names[i]
		}
		return ""
	}
	selects := given("namespace", "prefix", "key", "undo")
	if selects == "" {
		if flag := given("overwrite", "etcd-prefix", "dependents", "unverified"); flag != "" {
			return false, usage.Error(fmt.Errorf("%s needs --namespace, --prefix or --key", flag),
				"add one of them; a restore of the whole cluster is confirmed with --yes-lose-writes CLUSTER")
		}
		return false, nil
	}
	ofWhole := []string{operation.LoseFlag, operation.OutageFlag, operation.RiskFlag, "copy", "bump-revision", "new-ca", "concurrency",
		"timeout", "allow-downgrade"}
	if flag := given(ofWhole...); flag != "" {
		return false, usage.Error(fmt.Errorf("%s is for a restore of the whole cluster, and %s for a partial one", flag, selects),
			"omit "+flag+"; a partial restore is confirmed with --yes")
	}
	if slices.Contains(slices.Concat(p.Namespaces, p.Prefixes, p.Keys), "") {
		return false, usage.Error(errors.New("--namespace, --prefix or --key is empty"),
			"pass a name such as bank, or a prefix such as /registry/secrets/bank/")
	}
	if f.Changed("undo") && (p.undo == "" || f.NArg() > 0 ||
		given("namespace", "prefix", "key", "dependents", "etcd-prefix", "at", "history") != "") {
		return false, usage.Error(errors.New("--undo takes one file, and no backup or selection"), "use the command that the restore has printed")
	}
	if !slices.Contains([]string{partial.Refuse, partial.Skip, partial.WriteAnyway}, p.Unverified) {
		return false, usage.Error(fmt.Errorf("invalid --unverified %q", p.Unverified), "use refuse, skip or write")
	}
	if f.Changed("etcd-prefix") {
		p.EtcdPrefix = keyname.RootOf(p.EtcdPrefix)
	}
	return true, nil
}

func (o *restoreOptions) restorePart(ctx context.Context) error {
	if err := o.source.CheckPast(); err != nil {
		return err
	}
	cluster, err := o.inventory.Load()
	if err != nil {
		return err
	}
	o.io.Print.Edit = nil // the results list keys
	_ = o.io.Print.Notice(nil, output.Textf("PARTIAL RESTORE: cluster %s keeps running, and only the listed keys change\n", cluster.Name))
	keys, err := o.readPart(ctx, cluster, o.source)
	if err != nil {
		return o.errors.Explain(err)
	}
	return o.errors.Explain(provision.WithClients(ctx, cluster, o.runner.Options(ctx, o.flags, nil),
		func(clients map[string]*clientv3.Client) error {
			return o.writePart(ctx, cluster, keys, partial.NewStore(clients), o.part.yes, o.source.Identity)
		}))
}

func (o *restoreOptions) readPart(ctx context.Context, cluster *inventory.Cluster, source backups.Source) (_ *partial.Source, err error) {
	var journal *partial.Journal
	if o.part.undo != "" {
		if journal, err = partial.ReadJournal(o.part.undo); err != nil {
			return nil, err
		}
		if journal.Snapshot == "" {
			return journal.Source(ctx, "", o.part.Unverified)
		}
		source.File = filepath.Join(filepath.Dir(o.part.undo), journal.Snapshot)
	}
	opened, err := o.runner.OpenBackup(ctx, cluster, o.flags, source)
	if err != nil {
		return nil, err
	}
	defer opened.Close()
	if journal != nil {
		return journal.Source(ctx, opened.File, o.part.Unverified)
	}
	keys, err := partial.ReadSource(ctx, opened.File, o.part.Selection)
	if err == nil {
		keys.ClusterID = opened.ClusterID()
	}
	return keys, err
}

// partResult is the last line of the JSON output of a restore of a part.
type partResult struct {
	Time time.Time `json:"time"`
	Kind string    `json:"kind"`
	*partial.Result
	// Before is the snapshot with the values that were reset.
	Before string `json:"before,omitempty"`
	// Undo is the file for --undo.
	Undo string `json:"undo,omitempty"`
}

func (o *restoreOptions) writePart(
	ctx context.Context, cluster *inventory.Cluster, keys *partial.Source, store *partial.Store, yes bool, identity string,
) error {
	plan, err := partial.NewPlan(ctx, keys, store)
	if err != nil {
		return err
	}
	asText := func(w io.Writer) { o.printPartPlan(w, plan) }
	if err := o.io.Print.Notice(map[string]any{"time": time.Now(), "kind": "plan", "plan": plan}, asText); err != nil {
		return err
	}
	if err := plan.Refusal(); err != nil {
		return err
	}
	if len(plan.Writes) > 0 && !yes {
		if !o.prompt.CanPrompt() {
			return usage.Error(prompt.ErrNoTerminal, "run it on a terminal, or pass --yes")
		}
		if agreed, err := o.prompt.AskYes(ctx,
			fmt.Sprintf("Write %s to cluster %s? [y/N] ", textfmt.Count(len(plan.Writes), "key"), cluster.Name)); err != nil {
			return err
		} else if !agreed {
			return errors.New("the restore was not confirmed; nothing was changed")
		}
	}
	result := partResult{Kind: "result"}
	journal, err := o.prepareUndo(ctx, cluster, plan, identity, &result)
	if err != nil {
		return err
	}
	if result.Result, err = plan.Apply(ctx, store, journal, partial.Settle); err != nil {
		return err
	}
	result.Time = time.Now()
	if err := o.io.Print.Line(result, func(w io.Writer) { printPartResult(w, cluster.Name, result.Result) }); err != nil {
		return err
	}
	return result.Incomplete()
}

// prepareUndo saves the values that the plan replaces, begins its journal and prints the way back.
// The journal is nil if there is nothing to record, or no place for it.
func (o *restoreOptions) prepareUndo(
	ctx context.Context, cluster *inventory.Cluster, plan *partial.Plan, identity string, result *partResult,
) (*partial.Journal, error) {
	if len(plan.Writes) == 0 {
		return nil, nil
	}
	dir := filepath.Join(provision.BackupDir(cluster), "before-overwrite")
	if plan.Count(partial.Create) < len(plan.Writes) {
		saved, err := provision.Backup(ctx, cluster, o.runner.Options(ctx, operation.Flags{}, nil),
			snapshot.Place{Dir: dir, Keep: partial.SnapshotsToKeep(dir, cluster.Name)})
		if err != nil {
			return nil, fmt.Errorf("save a snapshot before keys are changed: %w", err)
		}
		result.Before = saved.Path
	}
	journal, err := partial.NewJournal(plan, dir, result.Before)
	if err == nil {
		err = pki.KeepOutOfGit(dir)
	}
	if err != nil { // a read-only checkout must not prevent a restore
		fmt.Fprintf(o.io.Err, "warning: muster will not be able to undo this restore: %v\n", err)
		return nil, nil
	}
	result.Undo = journal.Path
	fmt.Fprintln(o.io.Err, "to undo this restore:")
	for _, file := range slices.DeleteFunc([]string{journal.Path, journal.Further}, func(file string) bool { return file == "" }) {
		args := []string{"restore", "--undo", file}
		if strings.HasSuffix(journal.Snapshot, snapshot.EncryptedSuffix) {
			args = append(args, "--identity", o.runner.Credentials.Pipes.Reusable(identity))
		}
		fmt.Fprintf(o.io.Err, "  %s\n", commandLine(o.inventory, o.runner.Credentials, cluster, args))
	}
	return journal, nil
}

// commandLine returns a command of muster for the same cluster, with the same access to its certificates.
func commandLine(loader *inventories.Loader, keys *credentials.Store, cluster *inventory.Cluster, args []string) string {
	if keys.CAIdentity != "" {
		args = append(args, "--ca-identity", keys.Pipes.Reusable(keys.CAIdentity))
	}
	return paste.Invocation("muster") + " " + shellword.Join(args...) + " " + loader.Flags(cluster)
}

func (o *restoreOptions) printPartPlan(w io.Writer, p *partial.Plan) {
	for _, write := range p.Writes {
		fmt.Fprintf(w, "  %-9s %s\n", write.Action, keyname.Printable(write.Key))
	}
	for _, key := range p.Changed {
		fmt.Fprintf(w, "  %-9s %s\n", "keep", keyname.Printable(key))
	}
	for _, left := range p.LeftOut {
		fmt.Fprintf(w, "  leave out %s: %s\n", keyname.Printable(left.Key), left.Reason)
	}
	for _, u := range p.Unverified {
		fmt.Fprintf(w, "  UNVERIFIED %s: %s\n", keyname.Printable(u.Key), u.Reason)
	}
	summary := []string{textfmt.Count(p.Count(partial.Create), "key") + " to create"}
	for _, part := range []struct {
		n    int
		text string
	}{
		{p.Count(partial.Reset), "to reset"}, {p.Count(partial.Delete), "to delete"}, {len(p.Changed),
			"changed and kept (--overwrite resets them)"},
		{p.Equal, "unchanged"}, {len(p.LeftOut), "left out"}, {p.Leased, "with a lease and not restored"},
	} {
		if part.n > 0 {
			summary = append(summary, fmt.Sprint(part.n, " ", part.text))
		}
	}
	fmt.Fprintln(w, strings.Join(summary, ", "))
	for _, note := range p.Notes {
		fmt.Fprintln(w, "note:", o.io.Advice.Complete(note))
	}
}

func printPartResult(w io.Writer, cluster string, r *partial.Result) {
	fmt.Fprintf(w, "cluster %s: %s created, %d reset", cluster, textfmt.Count(r.Created, "key"), r.Reset)
	if r.Deleted > 0 {
		fmt.Fprintf(w, ", %d deleted", r.Deleted)
	}
	fmt.Fprintln(w)
	for _, key := range r.Overtaken {
		fmt.Fprintf(w, "  %s was written after the list was shown, and keeps that write\n", keyname.Printable(key))
	}
	for _, key := range r.DeletedAgain {
		fmt.Fprintf(w, "  %s was deleted again\n", keyname.Printable(key))
	}
}
