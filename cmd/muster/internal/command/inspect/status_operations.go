package inspect

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"

	"muster/cmd/muster/internal/backups"
	"muster/cmd/muster/internal/ui/textfmt"
	"muster/provision"
)

func printOperations(w io.Writer, operations []provision.Operation) {
	if len(operations) == 0 {
		return
	}
	columns := []any{"BEGUN", "OPERATION", "BY", "RELEASE", "RESULT", "REASON"}
	if !slices.ContainsFunc(operations, func(o provision.Operation) bool { return o.Reason != "" }) {
		columns = columns[:len(columns)-1]
	}
	t := textfmt.NewTable(columns...)
	for _, o := range operations {
		reason := strings.Join(strings.Fields(o.Reason), " ") // it may be the whole message of a commit
		row := table.Row{o.Time.Local().Format(backups.TimeFormat), o.Command, o.User + "@" + o.Machine, o.Release, o.Result, reason}
		t.AppendRow(row[:len(columns)])
	}
	fmt.Fprintln(w)
	textfmt.PrintTable(w, t)
}

func printSuspect(w io.Writer, s provision.Status) {
	if o, found := s.Suspect(time.Now()); found {
		fmt.Fprintf(w, "\n%s\n", o.Text())
	}
}
