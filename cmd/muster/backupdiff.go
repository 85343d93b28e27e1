package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"muster/provision/snapshot"
)

func newBackupDiffCommand(a *app) *cobra.Command {
	var source restoreSource
	var keys bool
	cmd := &cobra.Command{
		Use:   "diff FROM TO",
		Short: "show which keys differ between two backups",
		Long: `diff compares two backups and prints how many keys were added, changed and deleted. Keys
of Kubernetes are grouped by resource and namespace. FROM and TO are snapshots, or times
in the continuous backup such as 2026-12-18T14:05.`,
		Args: cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.diffBackups(cmd.Context(), args[0], args[1], source, keys)
		},
	}
	cmd.Flags().BoolVar(&keys, "keys", false, "print every key")
	cmd.Flags().StringVar(&source.history, "history", "", historyUsage)
	cmd.Flags().StringVar(&source.identity, "identity", "", "age identity file that decrypts the continuous backup")
	return cmd
}

func (a *app) diffBackups(ctx context.Context, from, to string, source restoreSource, keys bool) error {
	var files [2]string
	for i, name := range []string{from, to} {
		file, err := a.backupNamed(ctx, name, source)
		if err == nil {
			_, err = snapshot.Check(ctx, file)
		}
		if err != nil {
			return err
		}
		files[i] = file
	}
	var all []snapshot.Difference
	if err := snapshot.Diff(files[0], files[1], func(d snapshot.Difference) { all = append(all, d) }); err != nil {
		return err
	}
	slices.SortFunc(all, func(a, b snapshot.Difference) int { return cmp.Compare(a.Key, b.Key) })
	switch {
	case a.wantsJSON():
		return json.NewEncoder(a.out).Encode(map[string]any{"differences": append([]snapshot.Difference{}, all...)})
	case len(all) == 0:
		fmt.Fprintln(a.out, "both have the same keys and values")
	case keys:
		for _, d := range all {
			fmt.Fprintf(a.out, "%-8s %s\n", d.Change, d.Key)
		}
	default:
		return a.printGroups(all)
	}
	return nil
}

// backupNamed returns the snapshot that an argument of diff means.
func (a *app) backupNamed(ctx context.Context, name string, source restoreSource) (string, error) {
	if _, err := os.Stat(name); err == nil {
		return name, nil
	}
	if _, err := parseTime(name); err != nil {
		return "", &usageError{fmt.Errorf("%s is neither a file nor a time", name), "pass snapshots, or times such as 2026-12-18T14:05"}
	}
	cluster, err := a.loadInventory()
	if err != nil {
		return "", err
	}
	source.at = name
	return a.snapshotFrom(ctx, cluster, operationFlags{}, source)
}

func (a *app) printGroups(all []snapshot.Difference) error {
	counts := map[string]map[string]int{}
	for _, d := range all {
		group := groupOf(d.Key)
		if counts[group] == nil {
			counts[group] = map[string]int{}
		}
		counts[group][d.Change]++
	}
	out := tabwriter.NewWriter(a.out, 0, 0, 2, ' ', 0)
	for _, group := range slices.Sorted(maps.Keys(counts)) {
		n := counts[group]
		fmt.Fprintf(out, "%s\t%d added\t%d changed\t%d deleted\n", group, n["added"], n["changed"], n["deleted"])
	}
	return out.Flush()
}

// registry is the prefix of the keys of a kube-apiserver.
const registry = "/registry/"

// groupOf returns the resource and the namespace of a key of Kubernetes, and otherwise the first
// part of the key: /registry/pods/default/web-0 belongs to "pods in default".
func groupOf(key string) string {
	rest, ok := strings.CutPrefix(key, registry)
	if !ok {
		first, _, more := strings.Cut(strings.TrimPrefix(key, "/"), "/")
		if !more {
			return "other keys"
		}
		return first + "/"
	}
	parts := strings.Split(rest, "/")
	if len(parts) > 3 && parts[0] == "services" { // specs or endpoints
		parts = append([]string{parts[0] + "/" + parts[1]}, parts[2:]...)
	}
	if len(parts) > 2 && strings.Contains(parts[0], ".") { // a group comes first: apps.example.com/widgets
		parts = append([]string{parts[1] + "." + parts[0]}, parts[2:]...)
	}
	if len(parts) > 2 {
		return parts[0] + " in " + parts[1]
	}
	return parts[0]
}
