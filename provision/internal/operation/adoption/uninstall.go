package adoption

import (
	"context"
	"path"
	"strings"

	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/hostdata"
	"muster/provision/internal/operation/removal"
	"muster/provision/internal/step/datasource"
	"muster/provision/internal/step/oldetcd"
	"muster/provision/remote"
	"muster/templates/shellword"
)

// uninstall removes muster's programs, units and image from a host whose old member runs. The
// certificates of Kubernetes stay, because that member and the kube-apiserver use them. The facts
// may be from before the installation, so the script looks for itself.
func uninstall(ctx context.Context, h *engine.Host, oldUnit string) error {
	if err := removal.RemoveBackup(ctx, h); err != nil {
		return err
	}
	program, excerpt := datasource.Temporary(h)
	if err := datasource.Remove(ctx, h, program, excerpt); err != nil {
		return err
	}
	if _, err := h.Remote.Run(ctx, hostdata.RemoveWorking(h.Want.Member.DataDir)); err != nil {
		return err
	}
	var paths []string
	if oldUnit != "" {
		paths = append(paths, oldetcd.OldDataGuard(oldUnit))
	}
	for _, f := range h.Want.Files {
		if !strings.HasPrefix(f.Path, path.Dir(desired.KubernetesCert)+"/") || path.Ext(f.Path) != ".crt" && path.Ext(f.Path) != ".key" {
			paths = append(paths, f.Path)
		}
	}
	for _, b := range h.Want.Binaries {
		paths = append(paths, b.Path)
	}
	script := `remove_link() { [ "$(readlink "$1")" != "$2" ] || rm -f "$1"; }` + "\n"
	for _, l := range h.Want.Links {
		script += shellword.Join("remove_link", l.Path, l.Target) + "\n"
	}
	if h.Unit().IsPod() {
		script += "systemctl stop " + path.Base(hostdata.ImageUnitPath) + " 2>/dev/null\nimage_tidy ''\n"
	}
	return h.ChangeByScript(ctx, "removed the binaries and units of muster", remote.Command{
		Label: "remove the installed files", Functions: hostdata.ImageFunctions,
		Script: script + `rm -f -- "$@" && systemctl daemon-reload`, Args: paths,
	})
}

// onlyPrepared reports whether an adoption has installed files on a host, and ended before it
// touched the old member. An earlier release has left the same files after its undo.
func (a examination) onlyPrepared(h *engine.Host) bool {
	old := a.olds[h.Name]
	_, installed := h.Facts.Files[h.Want.Binaries[0].Path]
	return old != nil && old.Active && h.Facts.Adoption.Installer == "" && h.Facts.Record.ClusterID == "" && !h.Facts.Unit.Running() &&
		(installed || h.Facts.Record.Cluster == a.Cluster.Name)
}

// leave ends the return of a host. The record goes last, so that an interrupted run is repeated.
func leave(ctx context.Context, h *engine.Host) error {
	if err := uninstall(ctx, h, h.Facts.Adoption.Unit); err != nil {
		return err
	}
	return forgetAdoption(ctx, h)
}
