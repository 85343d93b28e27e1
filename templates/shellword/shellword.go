// Package shellword quotes words for a shell: in the commands that people copy from muster's output, and in scripts.
package shellword

import (
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// plain has the characters that no shell changes.
const plain = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_=:/.,@%+"

// Literal returns s between single quotes, which every POSIX shell reads.
func Literal(s string) string { return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'" }

// Script returns words for a script that any POSIX shell can run. Words that need no quotes stay readable.
func Script(words ...string) string {
	quoted := slices.Clone(words)
	for i, w := range words {
		if w == "" || strings.Trim(w, plain) != "" {
			quoted[i] = Literal(w)
		}
	}
	return strings.Join(quoted, " ")
}

// Quote returns a word that a person's shell reads as s. Characters that a terminal does not show
// are escaped, which bash, zsh and ksh understand, but dash does not.
func Quote(s string) string {
	if utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool { return !strconv.IsPrint(r) }) {
		return Script(s)
	}
	var b strings.Builder
	b.WriteString("$'")
	for _, c := range []byte(s) {
		switch {
		case c == '\'' || c == '\\':
			b.WriteString(`\` + string(rune(c)))
		case c < ' ' || c > '~':
			b.WriteString(`\x` + strconv.FormatUint(uint64(c)|0x100, 16)[1:])
		default:
			b.WriteByte(c)
		}
	}
	return b.String() + "'"
}

// Join returns a command of these words.
func Join(words ...string) string {
	quoted := make([]string, len(words))
	for i, w := range words {
		quoted[i] = Quote(w)
	}
	return strings.Join(quoted, " ")
}
