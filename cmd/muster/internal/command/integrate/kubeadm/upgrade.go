package kubeadm

import (
	"fmt"
	"regexp"

	"go.yaml.in/yaml/v2"

	"muster/cmd/muster/internal/usage"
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

var versionShape = regexp.MustCompile(`^v?\d+\.\d+\.\d+[-+.0-9A-Za-z]*$`)

// Upgrade returns the script that upgrades all nodes. file has their UpgradeConfiguration, and may be empty.
func (p ControlPlane) Upgrade(version, file string) (string, error) {
	if !versionShape.MatchString(version) {
		return "", usage.Error(fmt.Errorf("%q is not a version of Kubernetes", version), "write a version such as v1.37.3")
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
	p.values.Version = version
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
