package rootcmd

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/agext/levenshtein"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"muster/cmd/muster/internal/usage"
)

// otherWords are what people type for a task that has no command of that name.
var otherWords = map[string]string{
	"restart":  "to restart the members one at a time, run muster exec --rolling -- systemctl restart musterd",
	"reboot":   "to reboot the hosts one at a time, run muster exec --rolling -- reboot",
	"snapshot": "did you mean muster backup?",
	"renew":    "did you mean muster certs renew?",
}

// suggest adds a hint to the error of a command that does not exist, if another one is
// probably meant.
func suggest(root *cobra.Command, err error) error {
	var name string
	if err == nil {
		return nil
	}
	if n, _ := fmt.Sscanf(err.Error(), "unknown command %q", &name); n != 1 { // cobra has no type for it
		return err
	}
	name = strings.ToLower(name)
	if hint := otherWords[name]; hint != "" {
		return usage.Error(err, hint)
	}
	similar := slices.DeleteFunc(root.SuggestionsFor(name), func(command string) bool {
		cmd, _, _ := root.Find([]string{command})
		givesUpData := slices.Contains([]string{"recover", "remove", "replace", "reset", "restore"}, command)
		// Two letters turn a harmless word into such a command.
		return givesUpData && !slices.Contains(cmd.SuggestFor, name) && levenshtein.Distance(name, command, nil) > 1
	})
	if len(similar) > 0 {
		return usage.Error(err, "did you mean muster "+strings.Join(similar, " or muster ")+"?")
	}
	return err
}

// suggestFlag adds a hint to the error of a flag that does not exist, if another one is probably meant.
func suggestFlag(cmd *cobra.Command, err error) error {
	var lacksValue *pflag.ValueRequiredError
	if errors.As(err, &lacksValue) && lacksValue.GetSpecifiedName() == "f" && cmd.Flag("follow") != nil {
		return usage.Error(err, "-f names the inventory; to follow the log, pass -F or --follow")
	}
	var unknown *pflag.NotExistError
	if !errors.As(err, &unknown) || unknown.GetSpecifiedShortnames() != "" {
		return err
	}
	name := unknown.GetSpecifiedName()
	if slices.Contains([]string{"auto-approve", "assume-yes", "no-confirm"}, name) {
		name = "yes"
	}
	best, least := "", cmd.Root().SuggestionsMinimumDistance+1
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if distance := levenshtein.Distance(name, f.Name, nil); distance < least && !f.Hidden {
			best, least = f.Name, distance
		}
	})
	if best == "" {
		return err
	}
	return usage.Error(err, fmt.Sprintf("did you mean --%s? %s --help lists the flags", best, cmd.CommandPath()))
}
