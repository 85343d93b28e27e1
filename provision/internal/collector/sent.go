package collector

import (
	"context"
	"encoding/json"
	"fmt"
	"path"
	"slices"

	"muster/kvserver/report"
	"muster/provision/inventory"
	"muster/provision/remote"
	"muster/templates"
)

// sentScript prints the file $1, or else $2, as the command in its other arguments corrects it. Other checks report a missing program.
const sentScript = `file=$1
[ -e "$file" ] || file=$2
shift 2
section sent
if [ $# -gt 0 ] && [ -x "$1" ]; then must "$@"; else if_exists cat "$file"; fi`

// lookCommand has the sender list the location with the settings that are installed. It is empty if none are.
func lookCommand(h Host) ([]string, error) {
	unit, installed := h.Facts.Files[h.Want.Paths.SendUnit()]
	if !installed {
		return nil, nil
	}
	words, _, err := templates.ReadUnit(unit.Text)
	if err != nil || len(words) < 2 {
		return nil, err
	}
	return slices.Insert(words, 2, "--look"), nil
}

// ReadSent reads the result of the last upload of a host. It is absent if that went to another location.
// If looks is set, the host also lists the location.
func ReadSent(ctx context.Context, cluster *inventory.Cluster, h Host, looks bool) Reading[report.Sent] {
	b := cluster.Backup
	file := path.Join(b.Directory, report.SentFile(cluster.Name, h.Name))
	var sent report.Sent
	if err := needRoot(h.Remote); err != nil {
		return readingOf(sent, err)
	}
	args := []string{file, path.Join(b.Directory, report.SentFile(cluster.Name, ""))}
	if looks {
		command, err := lookCommand(h)
		if err != nil {
			return readingOf(sent, err)
		}
		args = append(args, command...)
	}
	sections, err := h.run(ctx, remote.Command{Label: "read " + file, Script: sentScript, Args: args})
	if text := sections.Get("sent").Text(); err == nil && text != "" {
		if err = json.Unmarshal([]byte(text), &sent); err != nil {
			err = fmt.Errorf("%s: %w", file, err)
		}
	}
	if err == nil && (sent.To != b.To || sent.Endpoint != b.Endpoint) {
		err = absent("the host has sent no snapshot to %s", b.To)
	}
	return readingOf(sent, err)
}
