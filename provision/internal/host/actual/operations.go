package actual

import (
	_ "embed"
	"encoding/json"
	"slices"
	"strconv"
	"time"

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
}

// Unfinished is the Result of an operation that is still running, or was killed.
const Unfinished = "unfinished"

const (
	operationsKept = 50
	// OperationsShown is also the number of lines that gather.sh reads.
	OperationsShown = 5
)

//go:embed scripts/operation.sh
var operationScript string

// Store returns the command that adds the record to a file, in place of an earlier one of the same run.
// Without creates, a host on which nothing is installed stays as it is.
func (o Operation) Store(file string, creates bool) remote.Command {
	line, _ := json.Marshal(o) // strings and a present time always encode
	return remote.Command{
		Label: "record the operation", Script: operationScript,
		Args: []string{file, o.ID, string(line), strconv.Itoa(operationsKept - 1), strconv.FormatBool(creates)},
	}
}

// addOperation skips a damaged line, which must not hide the state of the host.
func (f *Facts) addOperation(line string) {
	var o Operation
	if json.Unmarshal([]byte(line), &o) == nil && o.ID != "" {
		f.Operations = append(f.Operations, o)
	}
}

// LastOperations merges the records of several hosts, the newest first. A host that was lost during a run lacks its end.
func LastOperations(records []Operation) []Operation {
	var all []Operation
	for _, o := range records {
		switch i := slices.IndexFunc(all, func(known Operation) bool { return known.ID == o.ID }); {
		case i < 0:
			all = append(all, o)
		case all[i].Result == Unfinished:
			all[i] = o
		}
	}
	slices.SortStableFunc(all, func(a, b Operation) int { return b.Time.Compare(a.Time) })
	return all[:min(len(all), OperationsShown)]
}
