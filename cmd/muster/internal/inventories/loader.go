package main

import (
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"golang.org/x/term"

	"muster/cmd/muster/internal/fileowner"
	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/usage"
	"muster/provision"
	"muster/provision/inventory"
)

// loadInventory reads the cluster selected by --file and --cluster, which must be
// exactly one, and prints the warnings about it.
func (a *app) loadInventory(opts ...inventory.Option) (*inventory.Cluster, error) {
	clusters, err := a.loadInventories(opts...)
	if err != nil {
		return nil, err
	}
	if len(clusters) > 1 {
		return nil, errSeveralClusters(clusters)
	}
	return clusters[0], nil
}

func errSeveralClusters(clusters []*inventory.Cluster) error {
	return usage.Error(
		fmt.Errorf("this command works on one cluster, but the inventory has %d: %s", len(clusters), strings.Join(inventories.Names(clusters), ", ")),
		"choose one, for example --cluster "+clusters[0].Name)
}

// loadInventories reads the clusters selected by --file and --cluster, at least
// one, and prints the warnings about them. A command passes options only if it can work
// without a login. For all others, the hosts are asked for the names that the inventory lacks.
func (a *app) loadInventories(opts ...inventory.Option) ([]*inventory.Cluster, error) {
	clusters, warnings, err := a.readInventories(append(opts, inventory.OptionalServer())...)
	printWarnings(a.err, warnings)
	if err == nil && len(opts) == 0 && a.askNames != nil {
		err = a.askNames(clusters)
	}
	if err == nil {
		a.advice = a.completer(len(a.selected) > 0, clusters...)
		a.keepOwners(clusters)
	}
	return clusters, err
}

// keepOwners lets close give the files of a run as root to the owner of the certificate directory.
func (a *app) keepOwners(clusters []*inventory.Cluster) {
	for _, c := range clusters {
		a.restoreOwners = append(a.restoreOwners, fileowner.Keep(c.PKI.Dir, provision.Directories(c)...))
	}
}

func printWarnings(w io.Writer, warnings []inventory.Warning) {
	for _, warning := range warnings {
		fmt.Fprintf(w, "warning: %s\n", warning)
	}
}

func (a *app) readInventories(opts ...inventory.Option) ([]*inventory.Cluster, []inventory.Warning, error) {
	opts = append(opts, inventory.CheckFlags(), inventory.CheckFiles(), inventory.OptionalStoreKeys())
	if a.canAskSecret() {
		opts = append(opts, inventory.CanPrompt())
	}
	return inventories.Source{Files: a.files, Selected: a.selected, Stdin: a.in}.Read(opts...)
}

// listHosts is the hint for an unknown host.
const listHosts = "run muster validate to list the hosts"

// oneFile returns the file in --file, for commands that write it.
func (a *app) oneFile() (string, error) {
	if len(a.files) > 1 {
		return "", usage.Error(fmt.Errorf("this command writes one inventory, but --file is given %d times", len(a.files)), "pass --file once")
	}
	return a.files[0], nil
}

// canPrompt reports whether muster can ask questions: standard input must be a
// terminal and not the inventory.
func (a *app) canPrompt() bool {
	f, ok := a.in.(*os.File)
	return ok && !slices.Contains(a.files, standardInput) && term.IsTerminal(int(f.Fd()))
}
