package templates

import (
	"cmp"
	"fmt"
)

// Resources are those of a member. Zero is not set.
type Resources struct {
	// Processor time is in thousandths of a processor, and memory in bytes.
	RequestedCPU, RequestedMemory, CPULimit, MemoryLimit int64
}

// directives returns the lines for a unit.
func (r Resources) directives() (lines []string) {
	// Each unit has the weight 100 by default, which stands for one processor. A request must not lower that.
	const usualWeight, mostWeight, milliPerPercent = 100, 10000, 10
	if weight := min(r.RequestedCPU/milliPerPercent, mostWeight); weight > usualWeight {
		lines = append(lines, fmt.Sprint("CPUWeight=", weight))
	}
	if r.CPULimit > 0 {
		lines = append(lines, fmt.Sprintf("CPUQuota=%d%%", r.CPULimit/milliPerPercent))
	}
	if r.RequestedMemory > 0 {
		lines = append(lines, "MemoryLow="+size(r.RequestedMemory, "M"))
	}
	if r.MemoryLimit > 0 {
		lines = append(lines, "MemoryMax="+size(r.MemoryLimit, "M"))
	}
	return lines
}

// quantities returns the field resources of a container. It has kubeadm's requests as far as the limits allow them.
func (r Resources) quantities() map[string]map[string]string {
	const kubeadmCPU, kubeadmMemory = 100, 100 << 20
	of := func(cpu, memory int64) map[string]string {
		values := map[string]string{}
		if cpu > 0 {
			values["cpu"] = fmt.Sprint(cpu, "m")
		}
		if memory > 0 {
			values["memory"] = size(memory, "Mi")
		}
		return values
	}
	request := func(given, usual, limit int64) int64 { return cmp.Or(given, min(usual, cmp.Or(limit, usual))) }
	all := map[string]map[string]string{
		"requests": of(request(r.RequestedCPU, kubeadmCPU, r.CPULimit), request(r.RequestedMemory, kubeadmMemory, r.MemoryLimit)),
	}
	if limits := of(r.CPULimit, r.MemoryLimit); len(limits) > 0 {
		all["limits"] = limits
	}
	return all
}

// size uses the suffix for mebibytes where that is exact.
func size(bytes int64, mebi string) string {
	if bytes%(1<<20) == 0 {
		return fmt.Sprint(bytes>>20, mebi)
	}
	return fmt.Sprint(bytes)
}
