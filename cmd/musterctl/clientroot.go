package main

import (
	_ "unsafe" // for go:linkname

	"github.com/spf13/cobra"
)

// clientRoot is the command that ctlv3.Start runs. etcd exports neither the command nor a hook that runs before its help.
// testdata/script/help.txtar fails if a new release of etcd renames the variable.
//
//go:linkname clientRoot go.etcd.io/etcd/etcdctl/v3/ctlv3.rootCmd
var clientRoot *cobra.Command
