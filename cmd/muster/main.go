// Command muster installs and operates a replicated, etcd-compatible key-value
// cluster on a list of hosts.
package main

import (
	"os"

	"muster/cmd/muster/internal/rootcmd"
)

func main() { os.Exit(rootcmd.Main()) }
