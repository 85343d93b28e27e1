package desired

import (
	"maps"
	"path"
	"strconv"

	"muster/kvserver/report"
	"muster/provision/inventory"
	"muster/templates"
)

// archiveKeys is the name of the file with the keys for the store of the continuous backup. It is
// among the certificates, because a static pod sees no other configuration.
const archiveKeys = "backup.credentials"

// StoreKeys is the path of that file on the hosts.
func StoreKeys(cluster *inventory.Cluster) string { return path.Join(PKIDir(cluster), archiveKeys) }

// archiveCA is the file beside it with the private CA of the store.
const archiveCA = "backup-ca.pem"

func isContinuous(cluster *inventory.Cluster) bool {
	return cluster.Backup != nil && cluster.Backup.To != "" && !cluster.SendsSnapshots()
}

// archiveArguments make the server write the continuous backup while it leads.
func archiveArguments(cluster *inventory.Cluster, pkiDir string) []templates.Argument {
	b := cluster.Backup
	if !isContinuous(cluster) {
		return nil
	}
	args := []templates.Argument{{Flag: "backup-to", Value: b.To}}
	for _, a := range []templates.Argument{
		{Flag: "backup-endpoint", Value: b.Endpoint},
		{Flag: "backup-region", Value: b.Region},
		{Flag: "backup-addressing", Value: b.Addressing},
		{Flag: "backup-proxy", Value: b.Proxy},
		{Flag: "backup-recipient", Value: b.Recipient},
		{Flag: "backup-every", Value: b.Every.Duration().String()},
		{Flag: "backup-keep", Value: b.Reach.Duration().String()},
		{Flag: "backup-keep-daily", Value: unlessZero(b.KeepDaily)},
		{Flag: "backup-keep-monthly", Value: unlessZero(b.KeepMonthly)},
	} {
		if a.Value != "" {
			args = append(args, a)
		}
	}
	if b.Credentials != "" {
		args = append(args, templates.Argument{Flag: "backup-credentials", Value: path.Join(pkiDir, archiveKeys)})
	}
	if b.CA != "" {
		args = append(args, templates.Argument{Flag: "backup-ca", Value: path.Join(pkiDir, archiveCA)})
	}
	return args
}

func unlessZero(number int) string {
	if number == 0 {
		return ""
	}
	return strconv.Itoa(number)
}

// archiveVariables tell the server whose backup it writes.
func archiveVariables(cluster *inventory.Cluster) map[string]string {
	if !isContinuous(cluster) {
		return nil
	}
	return map[string]string{report.ClusterVariable: cluster.Name}
}

// shownFlags are the flags of the inventory, which the plan of a first installation shows.
func shownFlags(cluster *inventory.Cluster, h inventory.Host) map[string]string {
	if !isContinuous(cluster) {
		return h.Server.Flags
	}
	flags := map[string]string{"backup-to": cluster.Backup.To}
	maps.Copy(flags, h.Server.Flags)
	return flags
}

// archiveFiles are the files that archiveArguments names, readable for the server.
func archiveFiles(cluster *inventory.Cluster, pkiDir, group string) (files []File) {
	b := cluster.Backup
	if b != nil && b.Credentials != "" {
		files = append(files, File{Path: path.Join(pkiDir, archiveKeys), Mode: serverKeyMode, Owner: root, Group: group, Content: b.Keys(), Secret: true, Kept: b.MissingKeys() != nil})
	}
	if b != nil && b.CA != "" {
		files = append(files, File{Path: path.Join(pkiDir, archiveCA), Mode: publicMode, Owner: root, Group: root, Content: b.Roots()})
	}
	return files
}

// archiveDirectories are the directories that the server writes to outside its data.
func archiveDirectories(cluster *inventory.Cluster) []string {
	if b := cluster.Backup; isContinuous(cluster) && path.IsAbs(b.To) {
		return []string{b.To}
	}
	return nil
}
