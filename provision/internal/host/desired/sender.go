package desired

import (
	"cmp"
	"path"
	"slices"
	"time"

	"muster/provision/inventory"
	"muster/provision/inventory/calendar"
	"muster/templates"
)

// SenderProgram is the musterd that sends the scheduled snapshots of an etcd. It is a program of its own because the
// path of the server has that etcd, and the code for buckets would add a third to musterctl.
const SenderProgram = "muster-send"

// withSender completes a host.
func withSender(cluster *inventory.Cluster, h Host) Host {
	h.Paths.Sender = senderPath(cluster, h.Programs)
	if cluster.SendsSnapshots() {
		h.Binaries = append(h.Binaries, Binary{Program: SenderProgram, Path: h.Paths.Sender, Mode: programMode, Owner: root, Group: root})
	}
	return h
}

func senderPath(cluster *inventory.Cluster, programs Programs) string {
	return path.Join(programs.Dir, suffixed(SenderProgram, cluster.Instance))
}

// SendWindow returns how far apart the snapshots of one period can be; the period is 0 if it is unknown.
func SendWindow(period time.Duration) time.Duration {
	const longest = 3 * time.Minute // RandomizedDelaySec and AccuracySec have one minute each
	return min(longest, cmp.Or(period/2, longest))
}

func sendFor(cluster *inventory.Cluster, h inventory.Host, at places) *templates.Send {
	b := cluster.Backup
	in := func(file string) string { return path.Join(at.pki, file) }
	window := SendWindow(calendar.MaxGap(b.Schedule))
	send := &templates.Send{Service: at.paths.SendService, Program: senderPath(cluster, at.programs(h)), To: b.To, Args: []templates.Argument{
		{Flag: "cluster", Value: cluster.Name},
		{Flag: "host", Value: h.Name},
		{Flag: "token", Value: cluster.Token},
		{Flag: "record", Value: at.paths.Record},
		{Flag: "member", Value: h.ClientURL()},
		{Flag: "cacert", Value: in("ca.crt")},
		{Flag: "cert", Value: in(healthcheck + ".crt")},
		{Flag: "key", Value: in(healthcheck + ".key")},
		{Flag: "keep", Value: b.Reach.Duration().String()},
		{Flag: "keep-daily", Value: unlessZero(b.KeepDaily)},
		{Flag: "keep-monthly", Value: unlessZero(b.KeepMonthly)},
		{Flag: "window", Value: window.String()},
		{Flag: "endpoint", Value: b.Endpoint},
		{Flag: "region", Value: b.Region},
		{Flag: "addressing", Value: b.Addressing},
		{Flag: "proxy", Value: b.Proxy},
	}}
	send.Args = slices.DeleteFunc(send.Args, func(a templates.Argument) bool { return a.Value == "" })
	if b.Credentials != "" {
		send.Args = append(send.Args, templates.Argument{Flag: "credentials", Value: in(archiveKeys)})
	}
	if b.CA != "" {
		send.Args = append(send.Args, templates.Argument{Flag: "ca", Value: in(archiveCA)})
	}
	if send.ToDirectory = path.IsAbs(b.To); send.ToDirectory {
		send.Args = append(send.Args, templates.Argument{Flag: "as-owner-of", Value: h.Server.DataDir})
	}
	return send
}
