package main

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
	"muster/cmd/muster/internal/partial"
	"muster/cmd/muster/internal/usage"
	"muster/provision"
	"muster/provision/inventory"
	"muster/provision/keyname"
	"muster/provision/shellword"
	"muster/provision/snapshot"
)

// partFlags are the flags with which restore brings back only some keys.
type partFlags struct {
	partial.Selection
	yes bool
}

func (p *partFlags) addTo(f *pflag.FlagSet) {
	f.StringArrayVar(&p.Namespaces, "namespace", nil, "restore only this namespace of Kubernetes, while the cluster runs; can be repeated")
	f.StringArrayVar(&p.Prefixes, "prefix", nil, "restore only the keys with this prefix, while the cluster runs; can be repeated")
	f.StringArrayVar(&p.Keys, "key", nil, "restore only this key, while the cluster runs; can be repeated")
	f.BoolVar(&p.Overwrite, "overwrite", false, "for a part: also reset the keys that have changed")
	f.BoolVarP(&p.yes, "yes", "y", false, "for a part: skip the confirmation")
	f.StringVar(&p.EtcdPrefix, "etcd-prefix", "/registry", "for a part: the --etcd-prefix of the kube-apiserver")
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
	selects := given("namespace", "prefix", "key")
	if selects == "" {
		if flag := given("overwrite", "yes", "etcd-prefix"); flag != "" {
			return false, usage.Error(fmt.Errorf("%s needs --namespace, --prefix or --key", flag), "add one of them; a restore of the whole cluster is confirmed with --yes-lose-writes CLUSTER")
		}
		return false, nil
	}
	if flag := given("yes-lose-writes", "bump-revision", "new-ca", "concurrency", "timeout"); flag != "" {
		return false, usage.Error(fmt.Errorf("%s is for a restore of the whole cluster, and %s for a part", flag, selects), "omit "+flag+"; a restore of a part is confirmed with --yes")
	}
	if slices.Contains(slices.Concat(p.Namespaces, p.Prefixes, p.Keys), "") {
		return false, usage.Error(errors.New("--namespace, --prefix or --key is empty"), "pass a name such as bank, or a prefix such as /registry/secrets/bank/")
	}
	return true, nil
}

func (a *app) restorePart(ctx context.Context, flags operationFlags, source backups.Source, part partFlags) error {
	if err := source.CheckPast(); err != nil {
		return err
	}
	cluster, err := a.loadInventory()
	if err != nil {
		return err
	}
	opened, err := a.openBackup(ctx, cluster, flags, source)
	if err != nil {
		return a.explain(err)
	}
	keys, err := partial.ReadSource(ctx, opened.File, part.Selection)
	opened.Close()
	if err != nil {
		return err
	}
	keys.ClusterID = opened.ClusterID()
	return a.explain(provision.WithClients(ctx, cluster, a.options(ctx, flags, nil), func(clients map[string]*clientv3.Client) error {
		return a.writePart(ctx, cluster, keys, partial.NewStore(clients), part)
	}))
}

// partResult is the last line of the JSON output of a restore of a part.
type partResult struct {
	Time time.Time `json:"time"`
	Kind string    `json:"kind"`
	*partial.Result
	// Before is the snapshot with the values that were reset.
	Before string `json:"before,omitempty"`
}

func (a *app) writePart(ctx context.Context, cluster *inventory.Cluster, keys *partial.Source, store *partial.Store, part partFlags) error {
	plan, err := partial.NewPlan(ctx, keys, store)
	if err != nil {
		return err
	}
	if err := a.print.Notice(map[string]any{"time": time.Now(), "kind": "plan", "plan": plan}, func(w io.Writer) { printPartPlan(w, plan) }); err != nil {
		return err
	}
	if len(plan.Writes) > 0 && !part.yes {
		if !a.canPrompt() {
			return usage.Error(errNoTerminal, "run it on a terminal, or pass --yes")
		}
		if agreed, err := a.askYes(ctx, fmt.Sprintf("Write %s to cluster %s? [y/N] ", count(len(plan.Writes), "key"), cluster.Name)); err != nil {
			return err
		} else if !agreed {
			return errors.New("the restore was not confirmed; nothing was changed")
		}
	}
	result := partResult{Kind: "result"}
	if plan.Count(partial.Reset) > 0 {
		saved, err := provision.Backup(ctx, cluster, a.options(ctx, operationFlags{}, nil), snapshot.Place{Dir: filepath.Join(provision.BackupDir(cluster), "before-overwrite")})
		if err != nil {
			return fmt.Errorf("save a snapshot before keys are reset: %w", err)
		}
		result.Before = saved.Path
		fmt.Fprintf(a.err, "to return to the present values:\n  %s %s %s --overwrite %s\n",
			invocation("muster"), snapshot.RestoreCommand(saved.Path), shellword.Join(part.Flags()...), inventoryFlags(cluster, len(a.selected) > 0))
	}
	if result.Result, err = plan.Apply(ctx, store, partial.Settle); err != nil {
		return err
	}
	result.Time = time.Now()
	if err := a.print.Line(result, func(w io.Writer) { printPartResult(w, cluster.Name, result.Result) }); err != nil {
		return err
	}
	return result.Incomplete()
}

func printPartPlan(w io.Writer, p *partial.Plan) {
	for _, write := range p.Writes {
		fmt.Fprintf(w, "  %-9s %s\n", write.Action, keyname.Printable(write.Key))
	}
	for _, key := range p.Changed {
		fmt.Fprintf(w, "  %-9s %s\n", "keep", keyname.Printable(key))
	}
	for _, left := range p.LeftOut {
		fmt.Fprintf(w, "  leave out %s: %s\n", keyname.Printable(left.Key), left.Reason)
	}
	summary := []string{count(p.Count(partial.Create), "key") + " to create"}
	for _, part := range []struct {
		n    int
		text string
	}{
		{p.Count(partial.Reset), "to reset"}, {len(p.Changed), "changed and kept (--overwrite resets them)"},
		{p.Equal, "unchanged"}, {len(p.LeftOut), "left out"}, {p.Leased, "with a lease and not restored"},
	} {
		if part.n > 0 {
			summary = append(summary, fmt.Sprint(part.n, " ", part.text))
		}
	}
	fmt.Fprintln(w, strings.Join(summary, ", "))
	for _, note := range p.Notes {
		fmt.Fprintln(w, "note:", note)
	}
}

func printPartResult(w io.Writer, cluster string, r *partial.Result) {
	fmt.Fprintf(w, "cluster %s: %s created, %d reset\n", cluster, count(r.Created, "key"), r.Reset)
	for _, key := range r.Overtaken {
		fmt.Fprintf(w, "  %s was written after the list was shown, and keeps that write\n", keyname.Printable(key))
	}
	for _, key := range r.DeletedAgain {
		fmt.Fprintf(w, "  %s was deleted again\n", keyname.Printable(key))
	}
}
