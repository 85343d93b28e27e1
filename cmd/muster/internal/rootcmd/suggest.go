package rootcmd

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/agext/levenshtein"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"muster/cmd/muster/internal/ui/paste"
	"muster/cmd/muster/internal/usage"
	"muster/provision/hint"
	"muster/templates/shellword"
)

// suggest adds a hint to the error of a command line that was probably meant differently. It consults translations
// before it guesses by spelling. started says that cobra has accepted the line.
func suggest(cmd *cobra.Command, args []string, started bool, err error) error {
	if err == nil {
		return nil
	}
	selection, rest := splitSelection(args)
	answer := ""
	if flag := mistakenFlag(cmd, err); flag != "" {
		answer = cmp.Or(translate(cmd, []string{flag}), guessFlag(cmd, flag))
	} else if words := mistakenWords(cmd, rest, err); !started && len(words) > 0 {
		answer = cmp.Or(translate(cmd, words), inventoryAsArgument(cmd, args, words[0]), guessCommand(cmd, words[0]))
		if own := hint.Of(err); answer != "" && own != "" {
			answer = strings.Replace(answer+"; "+own, "?; ", "? ", 1)
		}
	}
	if answer == "" {
		return err
	}
	return usage.Error(err, paste.Completer{Root: cmd.Root(), Flags: selection}.Complete(answer))
}

// splitSelection separates the flags that select the cluster, which a suggested command needs too. After a mistake
// cobra has not parsed them.
func splitSelection(args []string) (selection []paste.Flag, rest []string) {
	for i := 0; i < len(args); i++ {
		name, value, hasValue := strings.Cut(args[i], "=")
		flag, selects := map[string]paste.Flag{
			"-f": {Long: "--file", Short: "-f"}, "--file": {Long: "--file", Short: "-f"}, "--cluster": {Long: "--cluster"},
		}[name]
		if selects && !hasValue && i+1 < len(args) && (args[i+1] == "-" || !strings.HasPrefix(args[i+1], "-")) {
			i++
			value, hasValue = args[i], true
		}
		if !selects || !hasValue { // --cluster without a value is a switch of etcdctl
			rest = append(rest, args[i])
			continue
		}
		flag.Values = []string{value}
		selection = append(selection, flag)
	}
	return selection, rest
}

// mistakenFlag returns the flag that an error is about, with its dashes.
func mistakenFlag(cmd *cobra.Command, err error) string {
	if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok {
		if unknown.GetSpecifiedShortnames() != "" {
			return "-" + unknown.GetSpecifiedName()
		}
		return "--" + unknown.GetSpecifiedName()
	}
	if lacking, ok := errors.AsType[*pflag.ValueRequiredError](err); ok && lacking.GetSpecifiedName() == "f" {
		return "-f"
	}
	files, _ := cmd.Flags().GetStringArray("file") // empty if the flags were not parsed
	missing, ok := errors.AsType[*fs.PathError](err)
	if ok && errors.Is(missing, fs.ErrNotExist) && slices.Contains(files, missing.Path) && !isYAML(missing.Path) {
		return "-f"
	}
	return ""
}

// mistakenWords returns the line from the first word that is no command.
func mistakenWords(cmd *cobra.Command, args []string, err error) []string {
	var name string
	if n, _ := fmt.Sscanf(err.Error(), "unknown command %q", &name); n == 1 && slices.Contains(args, name) { // cobra has no type for it
		return args[slices.Index(args, name):]
	}
	if words := cmd.Flags().Args(); cmd.ValidateArgs(words) != nil {
		return words
	}
	return nil
}

func translate(cmd *cobra.Command, words []string) string {
	after := strings.TrimPrefix(strings.TrimPrefix(cmd.CommandPath(), "muster"), " ")
	line := strings.ToLower(strings.Join(words, " ")) + " "
	for _, t := range translations {
		begins := func(phrase string) bool { return strings.HasPrefix(line, phrase+" ") }
		if (t.after == after || t.after == anyCommand) && slices.ContainsFunc(strings.Split(t.typed, ", "), begins) && t.fits(cmd) {
			return strings.Replace(t.answer, typedWords, shellword.Join(words...), 1)
		}
	}
	return ""
}

// fits is false if the answer is a flag that the command lacks.
func (t translation) fits(cmd *cobra.Command) bool {
	flag, isFlag := strings.CutPrefix(t.answer, "did you mean --")
	return !isFlag || cmd.Flag(strings.Fields(strings.TrimSuffix(flag, "?"))[0]) != nil
}

func isYAML(path string) bool { return filepath.Ext(path) == ".yaml" || filepath.Ext(path) == ".yml" }

// inventoryAsArgument repeats the whole line, so that a flag such as --dry-run is not lost.
func inventoryAsArgument(cmd *cobra.Command, args []string, word string) string {
	if !isYAML(word) || cmd.Use != cmd.Name() || cmd.HasSubCommands() {
		return ""
	}
	return "pass the inventory with -f: muster " + shellword.Join(slices.Insert(slices.Clone(args), slices.Index(args, word), "-f")...)
}

// harmless are the commands that change no host. Only these are guessed from a word that is merely similar.
var harmless = strings.Fields(`backup certs check config csr demo diff doctor history image init kubeadm list logs monitoring plan
	status top validate verify version`)

func guessCommand(parent *cobra.Command, word string) string {
	word = strings.ToLower(word)
	for _, cmd := range parent.Commands() {
		name := cmd.Name()
		// A short word is near to too many others.
		isSimilar := len(word) >= 3 && strings.HasPrefix(name, word) || levenshtein.Distance(word, name, nil) <= min(2, len(word)/3)
		if !cmd.Hidden && (isTypo(word, name) || isSimilar && slices.Contains(harmless, name)) {
			return meant(strings.TrimPrefix(cmd.CommandPath(), "muster "))
		}
	}
	return ""
}

// isTypo reports whether word is name with a letter dropped, doubled, or swapped with the next. A replaced or added letter
// often makes another word: remote, head, preset.
func isTypo(word, name string) bool {
	for i := range len(name) {
		dropped, doubled := name[:i]+name[i+1:], name[:i+1]+name[i:]
		if word == name || word == dropped || word == doubled || i > 0 && word == name[:i-1]+name[i:i+1]+name[i-1:i]+name[i+1:] {
			return true
		}
	}
	return false
}

func guessFlag(cmd *cobra.Command, typed string) string {
	name, isLong := strings.CutPrefix(typed, "--")
	best, least := "", 3
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if distance := levenshtein.Distance(name, f.Name, nil); isLong && distance < least && !f.Hidden {
			best, least = f.Name, distance
		}
	})
	if best == "" {
		return ""
	}
	return fmt.Sprintf("%s %s --help lists the flags", meantFlag("--"+best), cmd.CommandPath())
}
