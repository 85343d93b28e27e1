package shared

import (
	"context"
	"fmt"
	"time"

	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/engine"
	"muster/provision/snapshot"
)

// tidyTimeout bounds the removal of temporary files.
const tidyTimeout = 5 * time.Second

// Tidy removes temporary files from the hosts, also when the operator has declined or interrupted.
func Tidy(ctx context.Context, s *engine.Run, do func(context.Context, *engine.Host) error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), tidyTimeout)
	defer cancel()
	if err := s.On(s.Hosts, func(h *engine.Host) error { return do(ctx, h) }); err != nil {
		s.Log.Info("cannot remove temporary files", "error", err)
	}
}

// EncryptKept encrypts a snapshot that stays on the workstation, if the inventory has a recipient.
func EncryptKept(ctx context.Context, s *converge.State, file string) {
	if _, err := snapshot.Encrypt(ctx, file, s.Cluster.Backup.EncryptTo()); err != nil {
		s.Report(engine.Warning, "tidy", "", fmt.Sprintf("%s is not encrypted (%v); delete it when you no longer need it", file, err))
	}
}

// WithTidy takes some steps, and then calls Tidy however they have ended.
func WithTidy(r *engine.Run, tidy func(context.Context, *engine.Host) error, steps ...engine.Step) engine.Step {
	return engine.Silent(func(ctx context.Context) error {
		defer Tidy(ctx, r, tidy)
		return r.Do(ctx, steps...)
	})
}
