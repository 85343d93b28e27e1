package cli

import (
	"fmt"

	"github.com/spf13/cobra"
)

// NoArguments is cobra.NoArgs with a clearer error.
func NoArguments(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	return fmt.Errorf("%s takes no arguments, got %q", cmd.CommandPath(), args[0])
}

// The help texts of the flags that commands of several groups have.
const (
	EtcdPrefixUsage  = "the --etcd-prefix of the kube-apiserver (default: detected)"
	HistoryUsage     = "ID of a timeline in the continuous backup, from muster backup list"
	IdentityUsage    = "age identity file that decrypts the backup"
	NewCAUsage       = "create a new CA if certificates are needed and the CA key is lost; every client then needs new files"
	CopyUsage        = "make a separate cluster, which leaves the backups, the state file and the kube-apiservers of the original alone"
	OtherServerUsage = "accept a migration between etcd and musterd"
	DowngradeUsage   = "allow a downgrade from a release that is newer than this muster"
)

// DefaultBump is the recommendation of etcd's operations guide for a snapshot that
// is up to a week old, at 1500 writes per second.
const DefaultBump = 1_000_000_000
