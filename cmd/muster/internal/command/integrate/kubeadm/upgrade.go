package kubeadm

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v2"

	"muster/cmd/muster/internal/usage"
	"muster/provision"
	"muster/provision/inventory"
	"muster/templates/shellword"
)

// upgrading is the upgrade of one node.
type upgrading struct {
	Name string
	// Section is the field of an UpgradeConfiguration for the node, and kubeadm's subcommand.
	Section string
	// Patches is the directory in that field, as a word of a shell; empty if it has no patches.
	Patches string
}

// snapshotBefore is the snapshot of one cluster before the upgrade. Its fields are words of a shell.
type snapshotBefore struct {
	// Muster is the command for the cluster, and File the path without the time and the extension.
	Muster, File string
	// Encrypted reports that its restore needs an identity.
	Encrypted bool
}

var versionShape = regexp.MustCompile(`^v?\d+\.\d+\.\d+[-+.0-9A-Za-z]*$`)

// Upgrade returns the script that upgrades all nodes. file has their UpgradeConfiguration, and may be empty.
func (p ControlPlane) Upgrade(version, file string) (string, error) {
	if !versionShape.MatchString(version) {
		return "", usage.Error(fmt.Errorf("%q is not a version of Kubernetes", version), "write a version such as v1.38.1")
	}
	config, err := readDocument(file, "UpgradeConfiguration")
	if err == nil && file != "" {
		var text []byte
		text, err = yaml.Marshal(config)
		p.values.Config = string(text)
	}
	if err != nil {
		return "", usage.Error(fmt.Errorf("read kubeadm's configuration %s: %w", file, err), "pass a file with an UpgradeConfiguration")
	}
	p.values.Version, p.values.Tag = version, "v"+strings.ReplaceAll(strings.TrimPrefix(version, "v"), "+", "_")
	for _, c := range append([]*inventory.Cluster{p.cluster}, p.cluster.Siblings()...) {
		p.values.Snapshots = append(p.values.Snapshots, snapshotBefore{
			Muster:    shellword.Join(slices.Concat(p.program, []string{"-f", c.File(), "--cluster", c.Name})...),
			File:      shellword.Join(filepath.Join(provision.BackupDir(c), "before-kubeadm-upgrade", c.Name+"-")),
			Encrypted: c.Backup.EncryptTo() != "",
		})
	}
	for i, n := range p.values.Nodes {
		u := upgrading{Name: n.Name, Section: "node"}
		if i == 0 {
			u.Section = "apply"
		}
		if section, _ := config[u.Section].(mapping); section["patches"] != nil {
			u.Patches = patchesIn(section)
		}
		p.values.Upgrades = append(p.values.Upgrades, u)
	}
	return p.render("upgrade")
}

// patchesIn returns the directory of the patches as a word of a shell.
func patchesIn(config mapping) string {
	patches, _ := config["patches"].(mapping)
	return shellword.Quote(text(patches["directory"]))
}
