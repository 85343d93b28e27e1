package doctor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/remote"
)

const apply = "run muster apply to correct it"

// examine looks at the facts of each host.
func (d *doctor) examine(ctx context.Context) error {
	found, err := d.run.Checks.ExamineSetup(d.run.Only(func(h *engine.Host) bool { return h.Remote != nil }))
	if err != nil {
		return err
	}
	for _, p := range found.Problems {
		at := slices.IndexFunc(d.run.Hosts, func(h *engine.Host) bool { return h.Name == p.Host })
		isExamined := at < 0 || d.looked(at) // with a kube-apiserver alone, or a controller
		// Each other code stands for one fact, of a host or of all.
		code := diagnosis.Code(p.Code)
		isShown := code != diagnosis.HostUnfit && (d.diagnosed(p.Host, code) || d.diagnosed(diagnosis.Cluster, code))
		if isExamined && !isShown {
			d.find(diagnosis.HostUnfit, p.Host, p.Text, p.Hint)
		}
	}
	var readable []*engine.Host
	for i, h := range d.run.Hosts {
		if d.looked(i) && h.Remote.Privilege().Problem == "" {
			d.programs(ctx, h)
			d.installed(h)
			readable = append(readable, h)
		}
	}
	d.read(ctx, readable, d.scheduledSnapshots, d.lock, d.oldInstaller, d.lastDay)
	return nil
}

// read runs checks on all hosts at once, and sorts their findings by host.
func (d *doctor) read(ctx context.Context, hosts []*engine.Host, checks ...func(context.Context, *engine.Host)) {
	findings, warnings := len(d.report.Findings), len(d.report.Warnings)
	var all sync.WaitGroup
	for _, h := range hosts {
		all.Go(func() {
			for _, check := range checks {
				ctx, cancel := context.WithTimeout(ctx, h.Remote.Limit(readLimit))
				check(ctx, h)
				cancel()
			}
		})
	}
	all.Wait()
	byHost := func(a, b diagnosis.Finding) int { return strings.Compare(a.Where, b.Where) }
	slices.SortStableFunc(d.report.Findings[findings:], byHost)
	slices.SortStableFunc(d.report.Warnings[warnings:], byHost)
}

func (d *doctor) lock(ctx context.Context, h *engine.Host) {
	switch by, err := h.Holder(ctx); {
	case errors.Is(err, remote.ErrConnectionLost):
		d.findError(diagnosis.HostUnreachable, h.Name, "", err)
	case err != nil:
		d.warn(diagnosis.NotChecked, h.Name, "it is unknown whether another muster command is running: "+err.Error(), "run muster doctor again")
	case by != "":
		d.find(diagnosis.HostLocked, h.Name, "another muster command is running on this host: "+by, "wait until it ends; the lock is released when its SSH connection closes")
	}
}

// programs finds what keeps the programs from running on a host. They are loaded only for a host
// with such a restriction, because that may mean compiling them.
func (d *doctor) programs(ctx context.Context, h *engine.Host) {
	if r := h.Facts.Restrictions; !r.Programs.ReadOnly && !r.Programs.NoExec && !r.Fapolicyd.Enforces {
		return
	}
	found, err := d.run.Servers.ExaminePrograms(ctx, []*engine.Host{h})
	if err != nil {
		d.findError(diagnosis.NotChecked, h.Name, "cannot check whether the binaries can run: ", err)
		return
	}
	for _, p := range found.Problems {
		d.find(diagnosis.HostUnfit, p.Host, p.Text, p.Hint)
	}
}

// installed finds what status does not: an installation that has stopped half-way, and a missing client program.
func (d *doctor) installed(h *engine.Host) {
	f, unit := h.Facts, h.Want.Units[0]
	var missing []string
	count := 0
	for _, want := range slices.Concat(programPaths(h), filePaths(h)) {
		count++
		if _, exists := f.Files[want]; !exists {
			missing = append(missing, want)
		}
	}
	// These findings name the missing files, and the same fix.
	isShown := d.diagnosed(h.Name, diagnosis.InstallationDiffers, diagnosis.CannotStart, diagnosis.WouldNotStart)
	some := len(missing) < count
	switch {
	case f.Unit.Loaded && (len(missing) == 0 || isShown):
	case f.Unit.Loaded:
		d.find(diagnosis.InstallationDiffers, h.Name, fmt.Sprintf("%s is installed, but files are missing: %s", unit.Title(), strings.Join(missing, ", ")), apply)
	case some && !f.Unit.Loaded && f.Files[unit.Path].SHA256 != "":
		d.find(diagnosis.InstallationDiffers, h.Name, fmt.Sprintf("systemd has not loaded %s", unit.Path), apply)
	case some && len(missing) > 0:
		d.find(diagnosis.InstallationDiffers, h.Name, fmt.Sprintf("the installation is incomplete: %d of %d files are missing, such as %s", len(missing), count, missing[0]), apply)
	case !some && f.Data == actual.DataFilled && f.Record != (actual.Record{}):
		d.find(diagnosis.InstallationDiffers, h.Name, fmt.Sprintf("there is data of cluster %s in %s, but no server is installed", f.Record.Cluster, h.Want.Member.DataDir), "run muster apply to start the member again, or muster reset --data to delete the data")
	}
}

func programPaths(h *engine.Host) []string {
	var paths []string
	for _, b := range h.Want.Binaries {
		paths = append(paths, b.Path)
	}
	return paths
}

func filePaths(h *engine.Host) []string {
	var paths []string
	for _, f := range h.Want.Files {
		paths = append(paths, f.Path)
	}
	return paths
}
