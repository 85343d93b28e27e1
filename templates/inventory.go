package templates

import (
	"regexp"
	"strconv"
	"strings"
	"text/template"
)

// Inventory is a starter inventory.
type Inventory struct {
	Cluster      string
	User         string // of every host; empty for ssh's own choice
	Port         int    // of every host; 0 for ssh's own choice
	IdentityFile string // of every host; may be empty
	Controllers  []Controller
	// LargeQuota sets a quota of 8 GiB. The default of the server stays that of etcd, so that an
	// upgrade changes no existing cluster.
	LargeQuota bool
	// Snapshots adds BackupSection. BackupTo is the place of a continuous backup, or empty.
	Snapshots  bool
	BackupTo   string
	Topology   string // empty for the default
	APIServers []Controller
	// ServerBinary is an etcd, or empty for musterd.
	ServerBinary string
}

// Controller is one host of a starter inventory.
type Controller struct {
	Name    string // of the member; may be empty
	Address string
	User    string // when it differs between hosts
	Port    int    // when it differs between hosts
	// InternalAddress, IdentityFile and Bastion may be empty. A bastion has no Name and no InternalAddress.
	InternalAddress string
	IdentityFile    string
	Bastion         *Controller
}

func quoteInventory(s string) string { return strconv.Quote(EscapeVariables(s)) }

var variable = regexp.MustCompile(`\$\{[^}]*\}`)

// EscapeVariables writes a value so that an inventory does not replace ${NAME} in it.
func EscapeVariables(s string) string { return variable.ReplaceAllString(s, "$$$0") }

// Render returns the inventory as YAML with comments for its reader.
func (i Inventory) Render() ([]byte, error) {
	return render("inventory.yaml.tmpl", template.FuncMap{"quote": quoteInventory}, i)
}

// BackupSection returns the field backup with its comments, without a line break at the end.
func (i Inventory) BackupSection() (string, error) {
	text, err := render("inventory-backup.yaml.tmpl", template.FuncMap{"quote": quoteInventory}, i)
	return strings.TrimSpace(string(text)), err
}
