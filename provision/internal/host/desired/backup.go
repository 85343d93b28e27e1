package desired

import (
	"cmp"
	"path"
	"strconv"

	"muster/provision/inventory"
	"muster/provision/onhost/diskroom"
	"muster/templates"
)

// Backup is what a host needs to save snapshots by itself.
type Backup struct {
	Directory Directory
	Files     []File // in the order of Paths.BackupUnits
}

// oneshotRestarts is the first version of systemd that restarts a service of the type oneshot.
const oneshotRestarts = 244

func backupFor(cluster *inventory.Cluster, h inventory.Host, at places) (*Backup, error) {
	b := cluster.Backup
	if !b.IsScheduled() {
		return nil, nil
	}
	in := func(file string) string { return path.Join(at.pki, file) }
	units := templates.Backup{
		Cluster: cluster.Name, Program: path.Join(at.programs(h).Dir, at.client), Unit: at.unit, Service: at.paths.BackupService, Directory: b.Directory, Schedule: b.Schedule,
		Simple: cmp.Or(at.system.OldSystemd, SystemdComplete) < oneshotRestarts,
		Args: []templates.Argument{
			{Flag: "cluster", Value: cluster.Name},
			{Flag: "member", Value: h.Name},
			{Flag: "endpoint", Value: h.ClientURL()},
			{Flag: "cacert", Value: in("ca.crt")},
			{Flag: "cert", Value: in(healthcheck + ".crt")},
			{Flag: "key", Value: in(healthcheck + ".key")},
			{Flag: "data-dir", Value: h.Server.DataDir},
			{Flag: "keep", Value: strconv.Itoa(b.Keep)},
		},
	}
	if percent := b.MinFreePercent; percent != nil && *percent != diskroom.DefaultPercent {
		units.Args = append(units.Args, templates.Argument{Flag: "min-free-percent", Value: strconv.Itoa(int(*percent))})
	}
	if b.Recipient != "" {
		units.Args = append(units.Args, templates.Argument{Flag: "recipient", Value: b.Recipient})
	}
	if cluster.SendsSnapshots() {
		units.Send = sendFor(cluster, h, at)
	}
	service, err := units.RenderService()
	if err != nil {
		return nil, err
	}
	timer, err := units.RenderTimer()
	if err != nil {
		return nil, err
	}
	contents := [][]byte{at.system.supported(service), timer}
	if units.Send != nil {
		send, err := units.RenderSend()
		if err != nil {
			return nil, err
		}
		contents = append(contents, at.system.supported(send))
	}
	want := &Backup{Directory: Directory{Path: b.Directory, Mode: 0o700, Owner: root, Group: root}}
	for i, content := range contents {
		want.Files = append(want.Files, File{Path: at.paths.BackupUnits()[i], Mode: publicMode, Owner: root, Group: root, Content: content})
	}
	return want, nil
}
