package inventories

import (
	"context"
	"fmt"
	"strings"
	"text/tabwriter"

	"muster/cmd/muster/internal/ui/prompt"
	"muster/cmd/muster/internal/ui/textfmt"
	"muster/cmd/muster/internal/usage"
)

// ConfirmKeys shows the keys and asks whether they are right.
func (l *Loader) ConfirmKeys(ctx context.Context, keys []NewKey, yes bool) (bool, error) {
	var lines strings.Builder // a terminal wraps only whole lines
	table := tabwriter.NewWriter(&lines, 0, 0, 2, ' ', 0)
	for _, k := range keys {
		fmt.Fprintf(table, "%s\t%s\t%s\n", k.Host, k.KeyType, k.Fingerprint)
	}
	if err := table.Flush(); err != nil {
		return false, err
	}
	fmt.Fprint(l.io.Err, lines.String())
	if yes {
		return true, nil
	}
	if !l.prompt.CanPrompt() {
		return false, usage.Error(prompt.ErrNoTerminal, "compare the fingerprints above, and pass --yes")
	}
	fmt.Fprintf(l.io.Err, "Compare them on the console of each host: ssh-keygen -lf %s\n", keys[0].KeyFile())
	return l.prompt.AskYes(ctx, fmt.Sprintf("Add %s to the inventory? [y/N] ", textfmt.Count(len(keys), "host key")))
}
