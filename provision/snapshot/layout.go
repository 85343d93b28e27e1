package snapshot

import (
	"context"

	"muster/provision/base/keyname"
)

// Layout returns the layout of the keys in snapshots, as keyname.Detector does.
func Layout(ctx context.Context, etcdPrefix string, paths ...string) (keyname.Layout, error) {
	var detector keyname.Detector
	for _, path := range paths {
		if err := Records(ctx, path, func(r Record) error { detector.See(string(r.Key), !r.Deleted); return nil }); err != nil {
			return nil, err
		}
	}
	return detector.Layout(etcdPrefix), nil
}
