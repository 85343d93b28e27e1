package provision

import (
	"fmt"
	"time"

	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
)

// Operation is a run of muster that has changed hosts, as they have recorded it.
type Operation struct {
	// Time is its begin, by the clock of Machine.
	Time    time.Time `json:"time"`
	Command string    `json:"command"`
	User    string    `json:"user"`
	Machine string    `json:"machine"`
	Release string    `json:"release"`
	// Result is "ok", "failed", "interrupted", "incomplete" if it has left out a host, or
	// "unfinished" if it is still running or was killed.
	Result string `json:"result"`
	// Reason is Options.Reason of that run.
	Reason string `json:"reason,omitempty"`
}

// Text names the operation beside a problem.
func (o Operation) Text() string {
	return fmt.Sprintf("last operation: %s by %s@%s at %s, %s",
		o.Command, o.User, o.Machine, o.Time.Local().Format("2006-01-02 15:04"), o.Result)
}

// suspectFor is long enough for the next daily job.
const suspectFor = 24 * time.Hour

// Suspect returns the last operation if the cluster has a problem that may come from it: it is recent, or has not ended well.
func (s Status) Suspect(now time.Time) (Operation, bool) {
	if s.Healthy || len(s.Operations) == 0 {
		return Operation{}, false
	}
	last := s.Operations[0]
	return last, last.Result != "ok" || now.Sub(last.Time) < suspectFor
}

func operationsOn(hosts []*engine.Host) (operations []Operation) {
	var records []actual.Operation
	for _, h := range hosts {
		records = append(records, h.Facts.Operations...)
	}
	for _, o := range actual.LastOperations(records) {
		operations = append(operations, Operation{o.Time, o.Command, o.User, o.Machine, o.Release, o.Result, o.Reason})
	}
	return operations
}
