package engine

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"muster/provision/remote"
)

// readScript prints the files that exist, each between two marker lines.
const readScript = `for path in "$@"; do
	if [ -f "$path" ]; then
		printf 'file|%s\n' "$path"
		cat "$path"
		printf '\nend|%s\n' "$path"
	fi
done
`

// ReadSecret reads the files that exist, by path. No message contains what they hold.
func (h *Host) ReadSecret(ctx context.Context, label string, paths []string) (map[string][]byte, error) {
	if p := h.Remote.Privilege(); p.Problem != "" {
		return nil, fmt.Errorf("%s: %s cannot become root without a password (%s), and only root can read the keys", h.Name, p.User, p.Problem)
	}
	result, err := h.Remote.Run(ctx, remote.Command{Label: label, Script: readScript, Args: paths})
	if err != nil {
		// What was read before it failed is secret: only the cause is passed on.
		var failed *remote.CommandError
		if errors.As(err, &failed) && failed.Err == nil {
			return nil, fmt.Errorf("%s: %s: exit status %d", h.Name, label, failed.ExitStatus)
		}
		if failed != nil {
			err = failed.Err
		}
		return nil, fmt.Errorf("%s: %s: %w", h.Name, label, err)
	}
	files := map[string][]byte{}
	rest := result.Stdout
	for {
		_, after, found := strings.Cut(rest, "file|")
		if !found {
			return files, nil
		}
		name, after, _ := strings.Cut(after, "\n")
		text, after, found := strings.Cut(after, "\nend|"+name+"\n")
		if !found {
			return nil, fmt.Errorf("%s: %s: the output is truncated", h.Name, label)
		}
		files[name], rest = []byte(text), after
	}
}
