// Package textfmt formats counts, times, tables and the log lines of a server.
package textfmt

import (
	"fmt"
	"strings"

	"github.com/dustin/go-humanize/english"
)

// Count returns a number with a noun in the singular or the plural, such as "2 hosts".
func Count(n int, what string) string { return fmt.Sprint(n, " ", english.PluralWord(n, what, "")) }

// OrDash returns "-" for an empty cell of a table.
func OrDash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}

// Percent returns a share such as "42%", or "-" if the whole is unknown.
func Percent(used, of int64) string {
	if of <= 0 {
		return "-"
	}
	return fmt.Sprintf("%d%%", used*100/of)
}

// Groups returns the elements that have the same key together, in the order of the first ones.
func Groups[T any, K comparable](all []T, key func(T) K) (grouped [][]T) {
	at := map[K]int{}
	for _, one := range all {
		k := key(one)
		if _, known := at[k]; !known {
			at[k], grouped = len(grouped), append(grouped, nil)
		}
		grouped[at[k]] = append(grouped[at[k]], one)
	}
	return grouped
}

// Joined lists a text of each element, and none twice.
func Joined[T any](all []T, text func(T) string) string {
	var texts []string
	for _, same := range Groups(all, text) {
		texts = append(texts, text(same[0]))
	}
	return strings.Join(texts, ", ")
}
