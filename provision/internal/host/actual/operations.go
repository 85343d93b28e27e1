package actual

import (
	_ "embed"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/provision/base/section"
	"muster/provision/remote"
)

// Operation is the record of one run that has changed hosts: a line of desired.Paths.Operations.
type Operation struct {
	ID string `json:"id"`
	// Time is the begin, by the clock of the workstation.
	Time    time.Time `json:"time"`
	Command string    `json:"command"`
	User    string    `json:"user"`
	Machine string    `json:"machine"`
	Release string    `json:"release"`
	Result  string    `json:"result"`
	Reason  string    `json:"reason,omitempty"`
}

// Unfinished is the Result of an operation that is still running, or was killed.
const Unfinished = "unfinished"

const (
	// mostRecords are in the file before its older half goes.
	mostRecords = 200
	// gather.sh reads twice as many lines: one for the begin of a run, and one for its end.
	operationsShown = 5
)

//go:embed scripts/operation.sh
var operationScript string

// Store returns the command that appends the record to a file. It needs no lock, which exec would not have.
// Without creates, a host on which nothing is installed stays as it is.
func (o Operation) Store(file string, creates bool) remote.Command {
	line, _ := json.Marshal(o) // strings and a present time always encode
	known := ""
	if o.Result == Unfinished { // each command of a script begins the same record, and would push the other operations out
		id, _ := json.Marshal(o.ID)
		known = `"id":` + string(id)
	}
	return remote.Command{
		Label: "record the operation", Script: operationScript,
		Args: []string{file, string(line), strconv.Itoa(mostRecords), strconv.FormatBool(creates), known},
	}
}

// ParseOperations skips a damaged line, which must not hide the state of the host.
func ParseOperations(text string) (records []Operation) {
	for line := range strings.Lines(text) {
		var o Operation
		if json.Unmarshal([]byte(line), &o) == nil && o.ID != "" {
			records = append(records, o)
		}
	}
	return records
}

func (p *parser) readOperations(s section.Section) { p.Operations = ParseOperations(s.Output) }

// Operations has one record for each run, the newest first: that of its end, if any host has it.
func Operations(records []Operation) []Operation {
	var all []Operation
	for _, o := range records {
		i := slices.IndexFunc(all, func(known Operation) bool { return known.ID == o.ID })
		if i < 0 {
			all = append(all, o)
			continue
		}
		begun := slices.MinFunc([]time.Time{all[i].Time, o.Time}, time.Time.Compare) // each command of a script has its own
		if all[i].Result == Unfinished {
			all[i] = o
		}
		all[i].Time = begun
	}
	slices.SortStableFunc(all, func(a, b Operation) int { return b.Time.Compare(a.Time) })
	return all
}

// LastOperations returns the newest of the Operations.
func LastOperations(records []Operation) []Operation {
	all := Operations(records)
	return all[:min(len(all), operationsShown)]
}
