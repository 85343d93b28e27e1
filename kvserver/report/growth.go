package report

import (
	"fmt"
	"strings"
	"unicode"
)

// GrowthLimited is the metric that has a series for each GrowthLimit.
const GrowthLimited = "muster_growth_limited"

// GrowthLimit is a resource whose growth a member refuses.
type GrowthLimit struct {
	// Resource is the prefix of its keys.
	Resource string `json:"resource"`
	// Cause is "new keys" or "rewritten keys".
	Cause string `json:"cause"`
}

func (l GrowthLimit) String() string {
	return fmt.Sprintf("the growth of %s is refused because of its %s", l.Resource, l.Cause)
}

// GrowthLimits finds the limits in the body of /metrics. Their texts can be printed on a terminal.
func GrowthLimits(metrics []byte) (limits []GrowthLimit) {
	printable := func(r rune) rune {
		if !unicode.IsPrint(r) {
			return '?'
		}
		return r
	}
	for _, s := range Series(metrics, GrowthLimited) {
		if s.Value == 1 {
			limits = append(limits, GrowthLimit{Resource: strings.Map(printable, string(s.Metric["resource"])), Cause: strings.Map(printable, string(s.Metric["cause"]))})
		}
	}
	return limits
}
