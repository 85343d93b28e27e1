package actual

import (
	"context"
	_ "embed"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/hostdata"
	"muster/provision/internal/host/query"
	"muster/provision/internal/host/supervisor"
	"muster/provision/remote"
)

// script reads everything there is to know about a host in one round
// trip, as the sections that readers lists. It changes nothing, but for the file that
// measures how fast the disk is: that goes away again, and is not made where a
// member has data or where nothing at all may be touched.
//
// Arguments: data directory, commands it needs, user, group, record, "probe" to
// measure the disk, the container images asked for, then the paths of everything
// the host should have. The functions of package supervisor go before it.
var script = strings.NewReplacer(
	"@rivalsScript@\n", rivalsScript,
	"@filesScript@\n", filesScript,
	"@systemScript@\n", systemScript,
	"@memoryScript@\n", memoryScript,
	"@networkScript@\n", networkScript,
	"@dataScript@\n", dataScript,
).Replace(gatherSource)

//go:embed scripts/gather.sh
var gatherSource string

// requiredTools are the commands a host must have beyond the shell's own.
const requiredTools = "cat chmod chown date dd df flock getent grep groupadd gzip head install journalctl ln ls mktemp mv readlink rm " +
	"sha256sum sleep stat sync systemctl systemd-analyze tail timeout useradd"

// podTools are the further commands that a member in a static pod needs, beside
// that of its container runtime.
const podTools = " ps"

// syncProbes is how many 4 KiB blocks are written, each flushed to disk, to
// learn how fast the disk flushes.
const syncProbes = "16"

// Gather asks a host about everything it should have. Without probe nothing on
// the host is touched, and Facts.Sync stays 0. If a check fails on which a plan depends, the error is an UnreadError.
func Gather(ctx context.Context, host *remote.Host, want desired.Host, probe bool) (Facts, error) {
	tools, images, functions := requiredTools, "", supervisor.Functions(want)
	functions += fmt.Sprintf("timer='%s' restoring='%s' adoption='%s' mark='%s' name='%s' guard='%s'\n", want.Paths.BackupTimer, want.Paths.Restoring, want.Paths.Adoption, want.Paths.RestartMark, hostName(want.Member.ClientURL), want.Paths.Guard)
	functions += programVariables(want.Programs) + "ports='" + strings.Join(portsOf(want.Member), " ") + "'\n"
	functions += "certificates='" + certificateDir(want) + "' operations='" + want.Paths.Operations + "'\n"
	snapshots := ""
	if want.Backup != nil {
		snapshots = want.Backup.Directory.Path
	}
	functions += "last_seen='" + want.Paths.LastSeen + "' snapshots='" + snapshots + "'\n"
	if want.Units[0].IsPod() {
		tools, images = tools+podTools, "all"
		functions += hostdata.ImageFunctions
	}
	args := []string{want.Member.DataDir, tools, want.Account.User, want.Account.Group, want.Paths.Record, "touch nothing", images}
	if probe {
		args[5] = "probe"
	}
	for _, d := range want.Directories {
		args = append(args, d.Path)
	}
	for _, f := range want.Files {
		args = append(args, f.Path)
	}
	for _, b := range want.Binaries {
		args = append(args, b.Path)
	}
	for _, l := range want.Links {
		args = append(args, l.Path)
	}
	args = append(args, want.Paths.BackupUnits()...)
	if sender := want.Paths.Sender; sender != "" && !slices.Contains(args, sender) {
		args = append(args, sender)
	}
	if unit := want.Units[0]; unit.IsPod() {
		args = append(args, unit.Manifest)
	}
	if snapshots != "" {
		args = append(args, snapshots)
	}
	facts, err := ask(ctx, host, want, functions+dataFunctions, script, args)
	if err == nil && want.Units[0].IsPod() && facts.Unit.NeedsReload { // a kubelet reloads by itself: it was given another one
		facts.RestartPending = true
	}
	facts.Restrictions.NoForwarding = err == nil && !host.CanDial(ctx, strings.TrimPrefix(want.Member.MetricsURL, "http://"))
	return facts, err
}

// hostName returns the host of a URL if it is a name; empty for an address.
func hostName(text string) string {
	u, err := url.Parse(text)
	if err != nil {
		return ""
	}
	if _, err := netip.ParseAddr(u.Hostname()); err == nil {
		return ""
	}
	return u.Hostname()
}

func ask(ctx context.Context, host *remote.Host, want desired.Host, functions, script string, args []string) (Facts, error) {
	begin, unprivileged := time.Now(), host.Privilege().Problem != ""
	result, err := query.Run(ctx, host, remote.Command{
		Label: "read the state of the host", Functions: functions, Script: script, Args: args, AsLogin: unprivileged,
	})
	if err != nil {
		return Facts{}, err
	}
	return parseFacts(want, result.List, unprivileged, begin, begin.Add(result.Elapsed))
}

// GatherFiles asks a host about the files and directories it should have, and
// its clock. Nothing on the host is touched.
func GatherFiles(ctx context.Context, host *remote.Host, want desired.Host) (Facts, error) {
	var args []string
	for _, d := range want.Directories {
		args = append(args, d.Path)
	}
	for _, f := range want.Files {
		args = append(args, f.Path)
	}
	const clock = "section clock; must date +%s%N\n"
	return ask(ctx, host, want, "", clock+filesScript+clock, args)
}
