package inventory

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"
)

// Resources are the CPU time and the memory of a member, as in a container of Kubernetes.
type Resources struct {
	// Requests are kept for the member when the host is busy. A stacked cluster
	// defaults to kubeadm's 100m and 100Mi.
	Requests Amounts `yaml:"requests,omitempty" json:"requests,omitzero"`
	// Limits are the most that the member gets. Defaults to none.
	Limits Amounts `yaml:"limits,omitempty" json:"limits,omitzero"`
}

// Amounts are those of the requests or of the limits.
type Amounts struct {
	// CPU is a number of CPUs, such as 2, 0.5 or 500m.
	CPU string `yaml:"cpu,omitempty" json:"cpu,omitempty"`
	// Memory is a size, such as 2Gi or 512Mi.
	Memory string `yaml:"memory,omitempty" json:"memory,omitempty"`
}

const (
	// minMemory catches a number without its unit.
	minMemory = 1 << 20
	// minMemoryLimit is what a member needs to start.
	minMemoryLimit = 128 << 20
)

var (
	cpuShape = regexp.MustCompile(`^(\d{1,7}m|\d{1,4}(\.\d{1,3})?)$`)
	// Kubernetes reads the suffix m as thousandths of a byte.
	memoryShape = regexp.MustCompile(`^\d{1,15}(\.\d+)? ?(([KMGT]i|[kKMGT])B?)?$`)
)

// MilliCPU returns CPU in thousandths of a processor; 0 if it is not set or not valid.
func (a Amounts) MilliCPU() int64 {
	if !cpuShape.MatchString(a.CPU) {
		return 0
	}
	number, inMilli := strings.CutSuffix(a.CPU, "m")
	value, _ := strconv.ParseFloat(number, 64) // it has the shape
	if !inMilli {
		value *= 1000
	}
	return int64(math.Round(value))
}

// Bytes returns Memory; 0 if it is not set or not valid.
func (a Amounts) Bytes() int64 {
	bytes, err := humanize.ParseBytes(a.Memory)
	if err != nil || !memoryShape.MatchString(a.Memory) || bytes > math.MaxInt64 {
		return 0
	}
	return int64(bytes)
}

func (a *Amounts) inherit(from Amounts) {
	fill(&a.CPU, from.CPU)
	fill(&a.Memory, from.Memory)
}

// checkResources reports each value where it is written.
func (d *document) checkResources(field string, r Resources) {
	requests, limits := join(field, "requests"), join(field, "limits")
	d.checkAmounts(requests, r.Requests, minMemory)
	d.checkAmounts(limits, r.Limits, minMemoryLimit)
	for _, c := range []struct {
		key            string
		request, limit int64
	}{{"cpu", r.Requests.MilliCPU(), r.Limits.MilliCPU()}, {"memory", r.Requests.Bytes(), r.Limits.Bytes()}} {
		switch request, limit := join(requests, c.key), join(limits, c.key); {
		case c.limit == 0 || c.request <= c.limit:
		case d.given(request):
			d.problem(request, "is more than the limit", "lower it, or raise limits."+c.key)
		case d.given(limit):
			d.problem(limit, "is less than the request", "raise it, or lower requests."+c.key)
		}
	}
}

func (d *document) checkAmounts(field string, a Amounts, leastBytes int64) {
	const leastMilliCPU = 10 // systemd counts in percent
	if f := join(field, "cpu"); d.given(f) && a.MilliCPU() < leastMilliCPU {
		d.problem(f, fmt.Sprintf("%q is not a number of CPUs of at least 10m", printable(a.CPU)), "write a number such as 2, 0.5 or 500m")
	}
	if f := join(field, "memory"); d.given(f) && a.Bytes() < leastBytes {
		d.problem(f, fmt.Sprintf("%q is not a size of at least %dMi", printable(a.Memory), leastBytes>>20),
			"write a size such as 2Gi or 512Mi; a small m means a thousandth of a byte")
	}
}
