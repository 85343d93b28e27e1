package engine

import (
	"context"
	"fmt"

	"muster/provision/internal/host/query"
	"muster/provision/remote"
)

const readScript = `for path in "$@"; do
	if [ -f "$path" ]; then section file "$path"; must cat "$path"; fi
done`

// ReadSecret reads the files that exist, by path. No message contains what they hold.
func (h *Host) ReadSecret(ctx context.Context, label string, paths []string) (map[string][]byte, error) {
	if p := h.Remote.Privilege(); p.Problem != "" {
		return nil, fmt.Errorf("%s: %s cannot become root without a password (%s), and only root can read the keys", h.Name, p.User, p.Problem)
	}
	sections, err := query.All(ctx, h.Remote, remote.Command{Label: label, Script: readScript, Args: paths})
	if err != nil {
		return nil, err
	}
	files := map[string][]byte{}
	for _, s := range sections {
		files[s.Subject] = []byte(s.Output)
	}
	return files, nil
}
