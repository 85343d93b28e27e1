package main

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"muster/provision/inventory"
)

func newValidateCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use:     "validate",
		Short:   "check an inventory without contacting any host",
		Example: "  muster validate -f prod.yaml",
		Long: `validate reads the inventory and reports all problems with their line and column.
It contacts no host.`,
		Args: noArguments,
		RunE: func(*cobra.Command, []string) error { return a.validate() },
	}
}

// validation is the JSON output of validate.
type validation struct {
	Valid    bool                `json:"valid"`
	Problems []inventory.Problem `json:"problems"`
	Warnings []inventory.Warning `json:"warnings"`
	Cluster  *inventory.Cluster  `json:"cluster,omitempty"` // including defaults
	// Clusters replaces Cluster if there are several.
	Clusters []*inventory.Cluster `json:"clusters,omitempty"`
}

func (a *app) validate() error {
	clusters, warnings, err := a.readInventories()
	for _, cluster := range clusters {
		if missing := cluster.Backup.MissingKeys(); missing != nil {
			warnings = append(warnings, *missing)
		}
	}
	_ = a.print.Notice(nil, func(w io.Writer) { printWarnings(w, warnings) })
	var problems inventory.Problems
	if err != nil && !errors.As(err, &problems) {
		return err
	}
	result := validation{
		Valid:    err == nil,
		Problems: append([]inventory.Problem{}, problems...),
		Warnings: append([]inventory.Warning{}, warnings...),
	}
	if len(clusters) == 1 {
		result.Cluster = clusters[0]
	} else {
		result.Clusters = clusters
	}
	if err := a.print.Document(result, func(w io.Writer) { printClusters(w, clusters) }); err != nil {
		return err
	}
	if err != nil {
		return answeredError{err}
	}
	return nil
}

func printClusters(w io.Writer, clusters []*inventory.Cluster) {
	for _, cluster := range clusters {
		purpose := ""
		if resources := cluster.Resources(); len(resources) > 0 {
			purpose = ", for " + strings.Join(resources, ", ")
		}
		fmt.Fprintf(w, "%s: cluster %s, %s%s\n", cluster.File(), cluster.Name, count(len(cluster.Hosts), "controller"), purpose)
		for _, h := range cluster.Hosts {
			fmt.Fprintf(w, "  %s  %s  clients at %s\n", h.Name, h.Address, h.ClientURL())
		}
		for _, s := range cluster.APIServers() {
			fmt.Fprintf(w, "  %s  %s  kube-apiserver\n", s.Name, s.Address)
		}
	}
}
