package checkup

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"muster/provision/engine"
	"muster/provision/internal/diagnosis"
	"muster/provision/observed"
	"muster/provision/plan"
)

// readFacts takes over what the host has said about itself.
func readFacts(to *diagnosis.Host, h *engine.Host) {
	f, unit := h.Facts, h.Unit()
	to.Unprivileged = h.Remote.Privilege().Problem != ""
	if f.ClockOffset > 0 {
		to.ClockOffset = max(0, f.ClockOffset-f.ClockError)
	} else {
		to.ClockOffset = min(0, f.ClockOffset+f.ClockError)
	}

	to.Unit, to.UnitState = unit.Title(), f.Unit.Active
	to.Installed, to.Started, to.Running = f.Unit.Loaded, f.Unit.Running(), f.Unit.Running() && len(f.Unit.MainPIDs) > 0
	switch {
	case !f.Unit.Loaded:
		to.UnitState = "not installed"
	case f.Unit.Active == "failed":
		to.UnitState = fmt.Sprintf("failed (%s)", f.Unit.Result)
	}
	if !unit.IsPod() {
		to.Start, to.NeedsReload = "systemctl start --no-block "+unit.Name, f.Unit.NeedsReload
	}
	if text := f.Files[unit.Path].Text; text != "" {
		to.InstalledPeerURL = plan.Addresses(text, h.Want.Member).PeerURL
		to.ImageMissing = unit.IsPod() && !slices.ContainsFunc(f.Images, func(image string) bool { return strings.Contains(text, image) })
	}

	to.ClusterID, to.MemberID, to.CA = f.Record.ClusterID, f.Record.MemberID, f.Record.CA
	to.Interrupted, to.OtherEtcd = interrupted(f), runsOtherEtcd(h)
	to.Replaces, to.Restored = strings.Split(f.Record.Replaces, ","), f.Record.Restored
	to.GuardRefuses = f.Guard.Refuses && f.Record.ClusterID != "" && strings.HasPrefix(f.Guard.Target, to.DataDir+"/")
	if h.Move != nil {
		to.NewDataDir = h.Move.To
	}
	for name, file := range f.Files {
		switch path.Base(name) {
		case "ca.crt":
			to.CAExpires = lastEnd([]byte(file.Text))
		case "server.crt", "peer.crt", "healthcheck-client.crt":
			if end := Expiry([]byte(file.Text)); !end.IsZero() && (to.CertificatesExpire.IsZero() || end.Before(to.CertificatesExpire)) {
				to.CertificatesExpire = end
			}
		}
	}

	to.HasData, to.MemberFile = f.Data == observed.DataFilled || f.Data == observed.DataLink, f.MemberFile
	to.MissingMount, to.Free, to.DiskBytes = f.MissingMount, f.Free["data"], f.DataDiskBytes
}

// interrupted returns the command that has not ended on a host.
func interrupted(f observed.Facts) string {
	switch {
	case f.Adoption.Returning != "":
		return "muster adopt --undo"
	case f.Adoption.Begun() || f.Restoring.Adopts:
		return "muster adopt"
	case f.Restoring != (observed.Restoring{}):
		return "muster restore"
	}
	return ""
}
