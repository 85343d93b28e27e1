package install

import (
	"context"
	"slices"

	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/hostdata"
	"muster/provision/plan"
	"muster/provision/remote"
)

// Files writes the certificates and the other files, but not the units. It replaces them
// together: no member finds a certificate beside the key of another one.
func Files(ctx context.Context, h *engine.Host) error {
	if err := setAttributes(ctx, h, false); err != nil {
		return err
	}
	var files []desired.File
	for _, c := range h.Take(plan.WriteFile) {
		f := file(h.Want.Files, c.Name)
		if len(h.Want.Units) > 0 {
			if err := markRestart(ctx, h, f.Path); err != nil {
				return err
			}
		}
		files = append(files, f)
	}
	err := Write(ctx, h, files)
	ofWatcher := func(f desired.File) bool {
		return f.Path == hostdata.ImageWatcherPath || f.Path == hostdata.ImageUnitPath || f.Path == hostdata.ImageDropInPath
	}
	if err == nil && slices.ContainsFunc(files, ofWatcher) {
		_, err = h.Remote.Run(ctx, remote.Command{Label: "start the service that imports a lost image", Script: hostdata.StartImageWatcherScript})
	}
	return err
}

// Write writes files together.
func Write(ctx context.Context, h *engine.Host, files []desired.File) error {
	if len(files) == 0 {
		return nil
	}
	var targets []remote.File
	var contents [][]byte
	var sentences []string
	for _, f := range files {
		targets, contents, sentences = append(targets, target(f)), append(contents, f.Content), append(sentences, "wrote "+f.Path)
	}
	return h.ChangeTogether(ctx, sentences, func(ctx context.Context) error {
		return h.Remote.WriteTogether(ctx, targets, contents)
	})
}

func target(f desired.File) remote.File {
	return remote.File{Path: f.Path, Mode: f.Mode, Owner: f.Owner, Group: f.Group}
}

func file(files []desired.File, path string) desired.File {
	return files[slices.IndexFunc(files, func(f desired.File) bool { return f.Path == path })]
}

// Record writes what the host remembers of its cluster, if it differs.
func Record(ctx context.Context, h *engine.Host, want actual.Record, sentence string) error {
	if want == h.Facts.Record {
		return nil
	}
	return h.Change(ctx, sentence, func(ctx context.Context) error { return writeRecord(ctx, h, want) })
}
