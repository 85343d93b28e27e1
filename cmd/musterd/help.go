package main

import (
	"fmt"
	"io"
)

const usage = `musterd: replicated key-value server with etcd's API and flags

Usage:

  musterd [flags]
    Start a member.

  musterd --version
    Print the version and exit.

  musterd --config-file FILE
    Read all settings from FILE, a configuration file in etcd's format.
    Other flags and environment variables are then ignored.

  musterd salvage DATA_DIR [FILE]
    Save the data of a stopped member as a snapshot. See musterd salvage --help.

  musterd archive list URL
  musterd archive save URL FILE
    List the states in a continuous backup, or save one as a snapshot. See
    musterd archive --help.

  musterd send DIR URL
    Send the newest scheduled snapshot of an etcd to a backup location. See
    musterd send --help.

Every flag can also be set as an environment variable: --data-dir is ETCD_DATA_DIR.
`

// printHelp prints the flags in the same layout as etcd.
func printHelp(w io.Writer) {
	table := newOptions().table()
	fmt.Fprint(w, usage)
	for _, g := range table {
		fmt.Fprintf(w, "\n%s:\n", g.title)
		for _, r := range g.rows {
			fmt.Fprintf(w, "  --%s '%s'\n    %s\n", r.name, r.value, r.usage)
			switch {
			case r.noEffect != "":
				fmt.Fprintf(w, "    Accepted, but has no effect: %s.\n", r.noEffect)
			case r.only != "":
				fmt.Fprintf(w, "    Accepts only the default: %s.\n", r.only)
			}
			for _, old := range r.old {
				fmt.Fprintf(w, "    Old name: --%s.\n", old)
			}
		}
	}
}
