package promfiles

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
)

// stamped puts a line with its checksum before a file.
func stamped(content []byte) []byte {
	sum := sha256.Sum256(content)
	return slices.Concat(fmt.Appendf(nil, "# muster monitoring replaces this file until you change it (checksum %x).\n", sum[:8]), content)
}

// earlierConfig matches the files of releases before 0.10.0, which have no checksum.
var earlierConfig = regexp.MustCompile(`^# Scrapes the members of the clusters\. Copy this directory to the Prometheus server and
# start it with this file, or copy rule_files and scrape_configs into its configuration\.
rule_files: \[alerts\.yml\]

scrape_configs:
(  - job_name: "muster-[^"]+"
    scheme: https
    tls_config:
      ca_file: "[^"/]+/ca\.crt"
      cert_file: "[^"/]+/prometheus\.crt"
      key_file: "[^"/]+/prometheus\.key"
    static_configs:
((      - targets: \["[^"]+"\]
        labels: \{cluster: "[^"]+", host: "[^"]+"\}
)+|      - labels: \{cluster: "[^"]+"\}
        targets:
(          - "[^"]+"
)+))+$`)

// isUnchanged reports whether a prometheus.yml is as muster has written it. An empty one is left by a run on a full disk.
func isUnchanged(config []byte) bool {
	_, content, _ := bytes.Cut(config, []byte("\n"))
	return len(config) == 0 || bytes.Equal(config, stamped(content)) || earlierConfig.Match(config)
}
