package provision

import (
	"context"
	"fmt"
	"time"

	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/inventory"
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

// Script is a shell script whose commands the hosts record as one operation.
type Script struct {
	// ID is the same for all its commands. Name is shown as Operation.Command.
	ID, Name string
	// Ends marks the last command, whose result is that of the script.
	Ends bool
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

func operationsOn(hosts []*engine.Host) []Operation {
	var records []actual.Operation
	for _, h := range hosts {
		records = append(records, h.Facts.Operations...)
	}
	return operationsOf(actual.LastOperations(records))
}

func operationsOf(records []actual.Operation) (operations []Operation) {
	for _, o := range records {
		operations = append(operations, Operation{o.Time, o.Command, o.User, o.Machine, o.Release, o.Result, o.Reason})
	}
	return operations
}

// ListOperations returns all operations that the hosts remember, the newest first. It needs only SSH,
// and fails if no host can be read.
func ListOperations(ctx context.Context, cluster *inventory.Cluster, o Options) ([]Operation, error) {
	o = o.withDefaults()
	s, err := beginWithoutKeys("status", cluster, o)
	if err != nil {
		return nil, err
	}
	defer finish(s, o)
	var records []actual.Operation
	failed := reach(ctx, s.Run)
	for i, h := range s.Hosts {
		if failed[i] != nil {
			continue
		}
		var files map[string][]byte
		files, failed[i] = h.ReadSecret(ctx, "read the record of operations", []string{h.Want.Paths.Operations})
		records = append(records, actual.ParseOperations(string(files[h.Want.Paths.Operations]))...)
	}
	return operationsOf(actual.Operations(records)), someReached(s.Run, failed)
}
