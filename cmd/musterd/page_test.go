package main

import (
	"fmt"
	"strings"
	"testing"

	"muster/kvserver/test/support/manual"
)

// TestFlagsPage compares docs/musterd.md with the table of flags.
func TestFlagsPage(t *testing.T) {
	var page strings.Builder
	page.WriteString("| flag | reason |\n|---|---|\n")
	for _, g := range newOptions().table() {
		for _, r := range g.rows {
			reason := r.noEffect
			if r.only != "" {
				reason = "only the default is accepted: " + r.only
			}
			if reason != "" {
				fmt.Fprintf(&page, "| `--%s` | %s |\n", r.name, reason)
			}
		}
	}
	manual.CheckGenerated(t, "../../docs/musterd.md", page.String(), *update)
}
