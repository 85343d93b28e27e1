package adoption

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"

	"muster/provision/hint"
	"muster/provision/internal/engine"
	"muster/provision/internal/etcd/etcdbinary"
	"muster/provision/internal/step/oldetcd"
)

// tryOld refuses the return to an etcd that was deleted or upgraded since the adoption, and would not start with its flags.
func tryOld(ctx context.Context, h *engine.Host) error {
	if err := fetchOldImage(ctx, h); err != nil {
		return err
	}
	old, err := oldetcd.Stopped(ctx, h, h.Facts.Adoption.Kept)
	if errors.Is(err, oldetcd.ErrNothing) {
		return nil
	}
	// The program of a container cannot be tried without its start. kubespray's may be a script that starts one.
	if err != nil || old.Installer == oldetcd.Kubespray || old.Unit != h.Facts.Adoption.Unit || path.Base(old.Program) != "etcd" {
		return err
	}
	text, err := h.ReadSecret(ctx, "read the unit of the old member", []string{oldetcd.UnitPath})
	if err != nil {
		return err
	}
	// etcd ignores a variable that it does not know, so only the command line counts.
	var flags []string
	for _, name := range slices.Sorted(maps.Keys(old.Flags)) {
		if bytes.Contains(text[oldetcd.UnitPath], []byte("--"+name)) {
			flags = append(flags, "--"+name+"="+old.Flags[name])
		}
	}
	_, err = etcdbinary.Program{Host: h.Remote, Path: old.Program}.Version(ctx, flags)
	if errors.As(err, new(etcdbinary.Refusal)) {
		return engine.Local(hint.Add(fmt.Errorf("%s: the old member would not start: %w", h.Name, err),
			"no member was stopped; install the former etcd as "+old.Program+", or correct "+oldetcd.UnitPath))
	}
	return err
}
