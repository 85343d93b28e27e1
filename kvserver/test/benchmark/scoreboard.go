package main

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
)

// scoreboard has the parts of make bench. A row is never removed because musterd loses it.
const scoreboard = "apiserver,zones,store,reboot,compaction,outages,wide"

// wants reports whether -rows selects one of some rows.
func (o options) wants(rows ...string) bool {
	return o.rows == "" || slices.ContainsFunc(rows, func(row string) bool { return strings.Contains(row, o.rows) })
}

// addFile adds the measurements of another tool. Each line has the name of the row, its unit, the column and the
// value, with tabs between them. Lower values are better.
func (t table) addFile(file string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	for line := range strings.Lines(string(text)) {
		fields := strings.Split(strings.TrimSpace(line), "\t")
		value, err := strconv.ParseFloat(fields[len(fields)-1], 64)
		if len(fields) != 4 || err != nil {
			return fmt.Errorf("%s: %q is no measurement", file, line)
		}
		t.add(fields[0], fields[1], lowerIsBetter, fields[2], value)
	}
	return nil
}

// besideEtcd is the table for the manual, which describes only this release.
func (t table) besideEtcd() table {
	rows := slices.DeleteFunc(slices.Clone(*t.rows), func(r *row) bool { return len(r.seen["etcd"]) == 0 })
	return table{&rows, []string{"etcd"}}
}

// writeInto replaces a part of a page, which is between two comments with its name.
func writeInto(page, name string, write func(io.Writer) error) error {
	tableBegins, tableEnds := "<!-- make bench writes this "+name+" -->\n", "<!-- end of the "+name+" -->\n"
	text, err := os.ReadFile(page)
	if err != nil {
		return err
	}
	before, rest, _ := strings.Cut(string(text), tableBegins)
	_, after, found := strings.Cut(rest, tableEnds)
	if !found {
		return fmt.Errorf("%s lacks the lines %q and %q", page, tableBegins, tableEnds)
	}
	changed := bytes.NewBufferString(before + tableBegins + "\n")
	if err := write(changed); err != nil {
		return err
	}
	changed.WriteString("\n" + tableEnds + after)
	return os.WriteFile(page, changed.Bytes(), 0o600) // the page exists, and keeps its mode
}
