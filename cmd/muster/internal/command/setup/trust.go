package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/ui/output"
	"muster/cmd/muster/internal/ui/question"
	"muster/cmd/muster/internal/usage"
	"muster/provision"
	"muster/provision/inventory"
	"muster/provision/plan"
	"muster/provision/remote"
)

func newTrustCommand(a *app) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:     "trust",
		Short:   "add the SSH host keys of new hosts to the inventory",
		Example: "  muster trust",
		Long: `trust connects to every host, without logging in, and lists the host keys that are
neither in the inventory nor in known_hosts. After your confirmation it writes them
into the inventory as hostKey. Everything else in the file stays as it is.

Compare the fingerprints on the console of each host before you confirm. trust never
replaces a key that is already known: a changed key is an error.`,
		Args: noArguments,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.trust(cmd.Context(), yes) },
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation")
	return cmd
}

// trust adds the keys in rounds: hosts behind a bastion answer only when its key is known.
func (a *app) trust(ctx context.Context, yes bool) error {
	if slices.Contains(a.files, standardInput) {
		return usage.Error(errors.New("trust cannot write to an inventory on standard input"), "pass a file with --file")
	}
	clusters, err := a.loadInventories(inventory.CanPrompt())
	if err != nil {
		return err
	}
	for added := []trustedKey{}; ; {
		keys, failed := inventories.NewKeys(ctx, clusters, a.options(ctx, operationFlags{}, nil))
		if len(keys) == 0 {
			text := trustedText(added)
			if failed != nil && len(added) == 0 { // a key may be unknown, or wrong
				text = output.Textf("no host key was added\n")
			}
			return errors.Join(failed, a.print.Line(map[string]any{"added": added}, text))
		}
		confirmed, err := a.confirmKeys(ctx, keys, yes)
		if err != nil {
			return err
		}
		if !confirmed {
			return errDeclined
		}
		if err := inventories.Pin(keys); err != nil {
			return err
		}
		for _, k := range keys {
			added = append(added, trustedKey{k.Cluster.File(), k.Cluster.Name, k.Name, k.KeyType, k.Fingerprint})
		}
		if clusters, _, err = a.readInventories(inventory.CanPrompt(), inventory.OptionalServer()); err != nil {
			return err
		}
	}
}

// confirmKeys shows the keys and asks whether they are right.
func (a *app) confirmKeys(ctx context.Context, keys []inventories.NewKey, yes bool) (bool, error) {
	var lines strings.Builder // a terminal wraps only whole lines
	table := tabwriter.NewWriter(&lines, 0, 0, 2, ' ', 0)
	for _, k := range keys {
		fmt.Fprintf(table, "%s\t%s\t%s\n", k.Host, k.KeyType, k.Fingerprint)
	}
	if err := table.Flush(); err != nil {
		return false, err
	}
	fmt.Fprint(a.err, lines.String())
	if yes {
		return true, nil
	}
	if !a.canPrompt() {
		return false, usage.Error(errNoTerminal, "compare the fingerprints above, and pass --yes")
	}
	fmt.Fprintf(a.err, "Compare them on the console of each host: ssh-keygen -lf %s\n", keys[0].KeyFile())
	return a.askYes(ctx, fmt.Sprintf("Add %s to the inventory? [y/N] ", count(len(keys), "host key")))
}

// keyOffer lets a person at a terminal accept the unknown host keys that apply meets. It asks once for each run.
type keyOffer struct {
	app     *app
	cluster *inventory.Cluster
	open    bool
	added   bool
}

// beforePlan ends the run if keys were added, or if the plan has nothing for a host without them.
func (k *keyOffer) beforePlan(ctx context.Context, p *plan.Plan) error {
	leftOut := question.LeftOut(k.cluster, p)
	if len(leftOut) == 0 {
		return nil
	}
	err := k.offer(ctx, leftOut)
	switch {
	case k.added:
		return provision.ErrDeclined
	case errors.Is(err, provision.ErrDeclined) && len(p.Of("")) < len(p.Changes):
		return nil
	}
	return err
}

// afterRun returns the changed inventory if keys were added.
func (k *keyOffer) afterRun(ctx context.Context, result error) (*inventory.Cluster, error) {
	if key := new(remote.HostKeyError); errors.As(result, &key) && key.Unknown {
		if err := k.offer(ctx, nil); err != nil && !errors.Is(err, provision.ErrDeclined) {
			return nil, err
		}
	}
	if !k.added {
		return nil, nil
	}
	return k.app.loadInventory()
}

// offer asks about the keys of some hosts, or of all.
func (k *keyOffer) offer(ctx context.Context, hosts []string) error {
	some, err := provision.Select(k.cluster, hosts)
	if err != nil || !k.open {
		return err
	}
	k.open = false
	o := k.app.options(ctx, operationFlags{}, nil)
	o.SSH.AwaitBoot = false                               // the run has waited
	unknown, _ := provision.UnknownHostKeys(ctx, some, o) // the run reports the other problems
	var keys []inventories.NewKey
	for _, key := range unknown {
		keys = append(keys, inventories.NewKey{Cluster: k.cluster, HostKeyError: key})
	}
	if len(keys) == 0 {
		return nil
	}
	if confirmed, err := k.app.confirmKeys(ctx, keys, false); !confirmed {
		return cmp.Or(err, provision.ErrDeclined)
	}
	err = inventories.Pin(keys)
	k.added = err == nil
	return err
}

// trustedKey is a host key in the JSON output of trust.
type trustedKey struct {
	File        string `json:"file"`
	Cluster     string `json:"cluster"`
	Host        string `json:"host"`
	KeyType     string `json:"keyType"`
	Fingerprint string `json:"fingerprint"`
}

func trustedText(added []trustedKey) output.Text {
	if len(added) == 0 {
		return output.Textf("all host keys are known\n")
	}
	return output.Textf("added %s to the inventory\n", count(len(added), "host key"))
}
