package archive

import (
	"context"
	"errors"
	"io"
	"io/fs"

	"filippo.io/age"

	"muster/kvserver/report"
)

// TryIdentities reads the header of every snapshot. Each change of the recipients begins with a snapshot,
// so the logs need no trial of their own.
func TryIdentities(ctx context.Context, store Store, identities []age.Identity) (found report.Decryption) {
	all, err := allSeries(ctx, store)
	if err != nil {
		return report.Decryption{Unknown: err.Error()}
	}
	for _, s := range all {
		for _, o := range s.objects {
			if !o.snapshot {
				continue
			}
			found.Snapshots++
			switch err := tryHeader(ctx, store, o, identities); {
			case errors.As(err, new(*age.NoIdentityMatchError)):
				if found.Locked++; o.time.After(found.NewestLocked) {
					found.NewestLocked = o.time
				}
			case errors.Is(err, fs.ErrNotExist): // the retention has just deleted it
				found.Snapshots--
			case err != nil:
				found.Unknown = err.Error()
			}
		}
	}
	return found
}

func tryHeader(ctx context.Context, store Store, o object, identities []age.Identity) error {
	if !o.encrypted() {
		return nil
	}
	o.plain, o.size = true, 0 // nothing is decompressed, and no progress is shown
	return read(ctx, store, o, identities, func(io.Reader) error { return nil })
}
