package inventories

import (
	"bytes"
	"fmt"

	"gopkg.in/yaml.v3"

	"muster/provision"
	"muster/templates"
)

// Adopted returns the inventory of an etcd that was found on hosts.
func Adopted(etcd *provision.FoundEtcd) ([]byte, error) {
	var out bytes.Buffer
	out.WriteString("# Written by muster adopt from what it found on the hosts.\n")
	if etcd.Inventory.Server.Binary == "" {
		out.WriteString("# The cluster moves to musterd. To keep running etcd, set its binary and its\n# current data directory: server: " +
			"{binary: path/to/etcd, dataDir: /var/lib/etcd}\n")
	}
	encoder := yaml.NewEncoder(&out)
	encoder.SetIndent(2)
	var document yaml.Node
	if err := document.Encode(etcd.Inventory); err != nil {
		return nil, fmt.Errorf("encode the inventory: %w", err)
	}
	withoutVariables(&document)
	if err := encoder.Encode(&document); err != nil {
		return nil, fmt.Errorf("encode the inventory: %w", err)
	}
	if err := encoder.Close(); err != nil {
		return nil, fmt.Errorf("encode the inventory: %w", err)
	}
	backup, err := templates.Inventory{ServerBinary: etcd.Inventory.Server.Binary}.BackupSection()
	return fmt.Appendf(out.Bytes(), "\n%s\n", backup), err
}

// withoutVariables keeps the inventory from replacing ${NAME} in values from a host.
func withoutVariables(n *yaml.Node) {
	n.Value = templates.EscapeVariables(n.Value)
	for _, inner := range n.Content {
		withoutVariables(inner)
	}
}
