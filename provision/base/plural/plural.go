// Package plural counts things in messages.
package plural

import (
	"fmt"

	"github.com/dustin/go-humanize/english"
)

// Of returns "1 key" or "2000 keys". Unlike english.Plural, it puts no commas into a number that a script may read.
func Of[N int | int64](n N, noun string) string {
	return fmt.Sprint(n, " ", english.PluralWord(int(n), noun, ""))
}
