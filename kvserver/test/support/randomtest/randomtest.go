// Package randomtest gives random tests their seeds, and lets them go on until every rare case
// has occurred.
package randomtest

// Patience is how many requests a test may make until all has happened.
const Patience = 50_000

// Lacks returns the first of musts that was never counted, or nothing.
func Lacks(counts map[string]int, musts []string) string {
	for _, must := range musts {
		if counts[must] == 0 {
			return must
		}
	}
	return ""
}
