// Package paste completes the commands in muster's advice with the flags of the run, so that a
// pasted command works on the same cluster.
package paste

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"muster/templates/shellword"
)

// Flag is a long flag of the run. Short is its short form, if it has one.
type Flag struct {
	Long, Short string
	Values      []string
}

// Completer adds flags to commands. The zero Completer adds none.
type Completer struct {
	Root  *cobra.Command
	Flags []Flag
	// Hosts are the names that can be arguments.
	Hosts []string
}

var (
	program = regexp.MustCompile(`(?:^|[\s(/` + "`" + `])muster\b`)
	// word is the next word of a shell, without the punctuation that follows it in a sentence.
	word = regexp.MustCompile(`^ ((?:'[^'\n]*'|"[^"\n]*"|\\'|[\w@%+=/~-]|[.,:]+[\w/])+)`)
	// operand is a placeholder, a path or a number.
	operand = regexp.MustCompile(`^[A-Z][A-Z-]+$|[/.'"]|^\d+$`)
)

// Complete returns a text in which each command of muster has the flags.
func (c Completer) Complete(text string) string {
	var done strings.Builder
	for len(c.Flags) > 0 {
		at := program.FindStringIndex(text)
		if at == nil {
			break
		}
		length, missing := c.command(text[at[1]:])
		done.WriteString(text[:at[1]+length] + missing)
		text = text[at[1]+length:]
	}
	return done.String() + text
}

// Length returns the length of the command of muster that a text begins with, or 0.
func (c Completer) Length(text string) int {
	arguments, found := strings.CutPrefix(text, "muster")
	if !found || c.Root == nil {
		return 0
	}
	length, _ := c.command(arguments)
	if length == 0 {
		return 0
	}
	if rest := arguments[length:]; strings.HasPrefix(rest, " -- ") {
		length += len(passedOn.FindString(rest))
	}
	return len("muster") + length
}

// passedOn is the command for another program, up to the end of its clause.
var passedOn = regexp.MustCompile(`^(?:'[^'\n]*'|[^;,\n])*`)

// command returns the length of the arguments that a text begins with, and the flags that they lack.
// Flags can stand anywhere before "--", so it does no harm to take an argument for prose.
func (c Completer) command(text string) (length int, missing string) {
	cmd, isValue := c.Root, false
	var given []string
	for m := word.FindStringSubmatch(text); m != nil && m[1] != "--"; m = word.FindStringSubmatch(text[length:]) {
		sub := slices.IndexFunc(cmd.Commands(), func(sub *cobra.Command) bool { return sub.Name() == m[1] })
		if isValue {
			isValue = false
		} else if sub >= 0 {
			cmd = cmd.Commands()[sub]
		} else if name, _, hasValue := strings.Cut(m[1], "="); strings.HasPrefix(name, "-") {
			flag := cmd.Flag(strings.TrimPrefix(name, "--"))
			given, isValue = append(given, name), !hasValue && (name == "-f" || name == "-o" || flag != nil && flag.NoOptDefVal == "")
		} else if !operand.MatchString(m[1]) && !slices.Contains(c.Hosts, m[1]) {
			break
		}
		length += len(m[0])
	}
	if cmd == c.Root || isValue || slices.Contains(given, "--help") {
		return length, ""
	}
	for _, f := range c.Flags {
		if f.Long == "--cluster" && slices.Contains(given, "-f") { // the line for cron covers all clusters of its files
			continue
		}
		for _, value := range f.Values {
			if cmd.Flag(f.Long[2:]) != nil && !slices.Contains(given, f.Long) && !slices.Contains(given, f.Short) {
				missing += " " + shellword.Join(cmp.Or(f.Short, f.Long), value)
			}
		}
	}
	return length, missing
}
