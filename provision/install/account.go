package install

import (
	"context"

	"muster/provision/engine"
	"muster/provision/internal/account"
)

// Account creates the group and the system user that the server runs as. The host chooses their IDs.
func Account(ctx context.Context, h *engine.Host) error { return account.Create(ctx, h) }
