package setup

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/cli"
	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/ui/errortext"
	"muster/cmd/muster/internal/ui/terminal"
	"muster/cmd/muster/internal/ui/textfmt"
	"muster/provision/inventory"
)

// validateOptions has what muster validate works with.
type validateOptions struct {
	io        *terminal.Streams
	inventory *inventories.Loader
}

// NewValidateCommand returns the command muster validate.
func NewValidateCommand(factory *cli.Factory) *cobra.Command {
	o := &validateOptions{io: factory.IO, inventory: factory.Inventory}
	return &cobra.Command{
		Use:     "validate",
		Short:   "check an inventory without contacting any host",
		Example: "  muster validate -f prod.yaml",
		Long: `validate reads the inventory and reports all problems with their line and
column. It contacts no host.`,
		Args: cli.NoArguments,
		RunE: func(*cobra.Command, []string) error { return o.run() },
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

func (o *validateOptions) run() error {
	clusters, warnings, err := o.inventory.Read()
	for _, cluster := range clusters {
		if missing := cluster.Backup.MissingKeys(); missing != nil {
			warnings = append(warnings, *missing)
		}
	}
	_ = o.io.Print.Notice(nil, func(w io.Writer) { inventories.PrintWarnings(w, warnings) })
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
	if err := o.io.Print.Document(result, func(w io.Writer) { printClusters(w, clusters) }); err != nil {
		return err
	}
	if err != nil {
		return errortext.Answered(err)
	}
	return nil
}

func printClusters(w io.Writer, clusters []*inventory.Cluster) {
	for _, cluster := range clusters {
		purpose := ""
		if resources := cluster.Resources(); len(resources) > 0 {
			purpose = ", for " + strings.Join(resources, ", ")
		}
		fmt.Fprintf(w, "%s: cluster %s, %s%s\n", cluster.File(), cluster.Name, textfmt.Count(len(cluster.Hosts), "controller"), purpose)
		for _, h := range cluster.Hosts {
			fmt.Fprintf(w, "  %s  %s  clients at %s\n", h.Name, h.Address, h.ClientURL())
		}
		for _, s := range cluster.APIServers() {
			fmt.Fprintf(w, "  %s  %s  kube-apiserver\n", s.Name, s.Address)
		}
	}
}
