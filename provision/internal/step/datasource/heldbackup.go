package datasource

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"strconv"
	"time"

	"muster/provision/archive"
	"muster/provision/internal/engine"
	"muster/provision/inventory"
	"muster/provision/remote"
)

// keptFree stays free for the member of a host that assembles a state of the continuous backup.
const keptFree = 1 << 30

// HoldState has a host save a state of the inventory's continuous backup, which must not be encrypted.
// A restore must follow, which tidies up there. The host is given up unless it lists a bucket within reachLimit.
func (r *Reader) HoldState(
	ctx context.Context, s *Run, span archive.Span, at time.Time, reachLimit time.Duration,
) (file Held, state archive.State, err error) {
	b, h := s.Cluster.Backup, s.Hosts[0]
	if path.IsAbs(b.To) {
		if h, err = Newest(ctx, s.Run, b.To); err != nil {
			return file, state, err
		}
	}
	program, err := r.Program(ctx, s, h)
	if err != nil {
		return file, state, err
	}
	if !path.IsAbs(b.To) {
		if err := reachBucket(ctx, h, b, program, reachLimit); err != nil {
			return file, state, err
		}
	}
	if file, err = workFile(ctx, h, "state.db"); err != nil {
		return file, state, err
	}
	// The process of an interrupted run may still write the same file.
	command := []string{"flock", file.Path + ".lock", program, "archive", "--history", span.History, fmt.Sprint("--keep-free=", keptFree)}
	if !at.IsZero() {
		command = append(command, "--at", at.Format(time.RFC3339Nano))
	}
	result, err := runMetered(ctx, h, withStore(b, "read the continuous backup", command, "save", b.To, file.Path))
	if err == nil {
		err = json.Unmarshal([]byte(result.Stdout), &state)
	}
	return file, state, r.handOver(ctx, h, err)
}

// reachBucket does not wait for the retries of musterd, which take minutes.
func reachBucket(ctx context.Context, h *engine.Host, b *inventory.Backup, program string, limit time.Duration) error {
	const timedOut = 124
	seconds := strconv.Itoa(int(limit.Seconds()))
	_, err := h.Remote.Run(ctx, withStore(b, "list the continuous backup", []string{"timeout", seconds, program, "archive"}, "list", b.To))
	var failed *remote.CommandError
	if errors.As(err, &failed) && failed.ExitStatus == timedOut {
		return fmt.Errorf("%s gets no answer from %s within %s s", h.Name, b.To, seconds)
	}
	return err
}
