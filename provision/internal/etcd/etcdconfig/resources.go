package etcdconfig

import (
	"cmp"
	"math"
	"regexp"
	"strconv"
	"strings"
)

// Amounts are CPU time in thousandths of a CPU, and memory in bytes. Zero is not set.
type Amounts struct{ MilliCPU, Bytes int64 }

// Plus returns the sum.
func (a Amounts) Plus(b Amounts) Amounts { return Amounts{a.MilliCPU + b.MilliCPU, a.Bytes + b.Bytes} }

// Quantities are amounts as Kubernetes writes them.
type Quantities struct{ CPU, Memory string }

// Amounts has zero for a quantity that is missing or invalid.
func (q Quantities) Amounts() Amounts {
	return Amounts{int64(math.Round(quantity(q.CPU) * 1000)), int64(math.Round(quantity(q.Memory)))}
}

// Resources is that field of a container.
type Resources struct{ Requests, Limits Quantities }

// Requested returns the requests. Kubernetes takes the limit where a request is missing.
func (r Resources) Requested() Amounts {
	return Quantities{cmp.Or(r.Requests.CPU, r.Limits.CPU), cmp.Or(r.Requests.Memory, r.Limits.Memory)}.Amounts()
}

var quantityShape = regexp.MustCompile(`^(\+?[\d.]+(?:[eE][-+]?\d+)?)(m|[kMGTP]|[KMGTP]i)?$`)

func quantity(text string) float64 {
	match := quantityShape.FindStringSubmatch(text)
	if match == nil {
		return 0
	}
	value, err := strconv.ParseFloat(match[1], 64)
	switch suffix := match[2]; {
	case err != nil:
		return 0
	case suffix == "":
		return value
	case suffix == "m":
		return value / 1000
	case strings.HasSuffix(suffix, "i"):
		return value * math.Pow(1024, float64(1+strings.Index("KMGTP", suffix[:1])))
	default:
		return value * math.Pow(1000, float64(1+strings.Index("kMGTP", suffix)))
	}
}
