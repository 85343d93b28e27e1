package desired

import "path"

// Paths are where a host has what belongs to one cluster, apart from what the
// server itself reads. A machine that carries two clusters has them twice.
type Paths struct {
	// Record, Restoring and Adoption are what the host remembers; see package
	// observed.
	Record, Restoring, Adoption string
	// Operations has the last runs that have changed the cluster.
	Operations string
	// LastSeen is the file of actual.LastSeen.
	LastSeen string
	// Guard is a link into the data of a member that has run; see package startguard.
	Guard string
	// Environment is read by the unit, if it is there.
	Environment string
	// RestartMark exists between the first change of something that the running
	// member uses and the member's restart. A run that is killed in between leaves
	// it for the next one; a reboot, which restarts the member, removes it. Lock
	// is held by the run that is at work.
	RestartMark, Lock string
	// BackupService, BackupTimer and SendService are names of units.
	BackupService, BackupTimer, SendService string
	// Sender is where SenderProgram is, if the host has it.
	Sender string
}

// pathsOf are the Paths of a cluster's instance; most have an empty one.
func pathsOf(instance string) Paths {
	config := suffixed(configDir, instance)
	return Paths{
		Record:        path.Join(config, "cluster.json"),
		Restoring:     path.Join(config, "restore.json"),
		Adoption:      path.Join(config, "adopted.json"),
		Operations:    path.Join(config, "operations.jsonl"),
		LastSeen:      path.Join(config, "last-seen.json"),
		Guard:         path.Join(config, "member-data"),
		Environment:   path.Join(config, "restore.env"),
		RestartMark:   suffixed("/run/muster", instance) + ".restart",
		Lock:          suffixed("/run/muster", instance) + ".lock",
		BackupService: suffixed("musterd", instance) + "-backup.service",
		BackupTimer:   suffixed("musterd", instance) + "-backup.timer",
		SendService:   suffixed("musterd", instance) + "-backup-send.service",
	}
}

// BackupUnits are where the units of a Backup are. They are to be gone where none
// is wanted.
func (p Paths) BackupUnits() []string {
	return []string{path.Join(unitDir, p.BackupService), path.Join(unitDir, p.BackupTimer), p.SendUnit()}
}

// SendUnit is the last of them, which only the hosts of an etcd with a backup location have.
func (p Paths) SendUnit() string { return path.Join(unitDir, p.SendService) }

func suffixed(name, instance string) string {
	if instance == "" {
		return name
	}
	return name + "-" + instance
}
