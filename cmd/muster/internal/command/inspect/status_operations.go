package inspect

import (
	"fmt"
	"io"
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
	t := textfmt.NewTable("BEGUN", "OPERATION", "BY", "RELEASE", "RESULT")
	for _, o := range operations {
		t.AppendRow(table.Row{o.Time.Local().Format(backups.TimeFormat), o.Command, o.User + "@" + o.Machine, o.Release, o.Result})
	}
	fmt.Fprintln(w)
	textfmt.PrintTable(w, t)
}

func printSuspect(w io.Writer, s provision.Status) {
	if o, found := s.Suspect(time.Now()); found {
		fmt.Fprintf(w, "\n%s\n", o.Text())
	}
}
