package monitoring

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
)

// origin says who has written a file.
type origin int

const (
	ours    origin = iota // muster; also a missing file
	changed               // muster, and then somebody else
	foreign
)

const stampText = "muster monitoring replaces this file until you change it"

func checksum(content []byte) string {
	sum := sha256.Sum256(content)
	return fmt.Sprintf("%x", sum[:8])
}

// stamped adds a line with its checksum to a file. JSON has no comments, so an object gets a field, which Grafana ignores.
func stamped(content []byte) []byte {
	stamp := fmt.Sprintf("%s (checksum %s).", stampText, checksum(content))
	if fields, ok := bytes.CutPrefix(content, []byte("{\n")); ok {
		return fmt.Appendf(nil, "{\n  \"__comment\": %q,\n%s", stamp, fields)
	}
	return fmt.Appendf(nil, "# %s\n%s", stamp, content)
}

var (
	stampLine = regexp.MustCompile(`.*` + stampText + `.*\n`)
	// ourWords are in the rules, the jobs and the dashboard of each release, and outlast an edit.
	ourWords = regexp.MustCompile(stampText + `|(?m)^ +- alert: Muster[A-Z]|muster/muster-targets\.json|"uid": *"muster"`)
)

// originOf judges the content of a file. An empty one is left by a run on a full disk.
func originOf(name string, content []byte) origin {
	switch {
	case len(content) == 0, bytes.Equal(content, stamped(stampLine.ReplaceAll(content, nil))), isOursWithoutStamp(name, content):
		return ours
	case name != Targets && ourWords.Match(content):
		return changed
	}
	return foreign
}

// isOursWithoutStamp knows the targets, whose format has no place for a stamp, and the files of releases that wrote none.
func isOursWithoutStamp(name string, content []byte) bool {
	switch name {
	case Targets:
		return areOurTargets(content)
	case Jobs:
		return earlierJobs.Match(content)
	case Alerts:
		content = ofClusters.ReplaceAll(content, nil)
	}
	return slices.Contains(earlierChecksums, checksum(content))
}

func areOurTargets(content []byte) bool {
	var groups []targetGroup
	if json.Unmarshal(content, &groups) != nil {
		return false
	}
	again, err := renderTargets(groups)
	return err == nil && bytes.Equal(again, content) && !slices.ContainsFunc(groups, func(g targetGroup) bool {
		_, hasHost := g.Labels["host"]
		return len(g.Targets) != 1 || len(g.Labels) != 2 || g.Labels["cluster"] == "" || !hasHost
	})
}

// earlierChecksums are those of the rules, without ofClusters, and of the dashboard.
var earlierChecksums = []string{
	"ad9ade0e296b327e", "da5d8caa419f3ce6", // 0.10.0
	"17f02c4073251f52", "d78472d901942a47", // 0.10.0 for etcd
}

// ofClusters matches what the inventory and --runbook-url have added to the rules of 0.10.0.
var ofClusters = regexp.MustCompile(`, cluster!="[^"]+"|\n {10}or .*, cluster="[^"]+"\}.* [<>] \d+|\n +runbook_url: ".*#.*"|` +
	`  - name: "muster-[^"]+"\n    rules:\n {6}- record: muster:known_certificate_expiry:timestamp_seconds\n( {8}.*\n){3}` +
	` {6}- alert: MusterCertificateExpires\n {8}expr: .*\n {8}labels: \{severity: warning\}\n {8}annotations:\n( {10}.*\n){3,4}`)

// earlierJobs matches the file of 0.10.0.
var earlierJobs = regexp.MustCompile(`^# Add these entries to the two lists in the prometheus\.yml of your server, once\.
# They expect this directory beside that file, under the name muster\.
rule_files:
  - muster/alerts\.yml

scrape_configs:
(  - job_name: "muster-[^"]+"
    scheme: https
    tls_config:
      ca_file: "muster/[^"/]+/ca\.crt"
      cert_file: "muster/[^"/]+/prometheus\.crt"
      key_file: "muster/[^"/]+/prometheus\.key"
    file_sd_configs:
      - files: \[muster/muster-targets\.json\]
    relabel_configs:
      - \{action: keep, source_labels: \[cluster\], regex: "[^"]+"\}
)+$`)
