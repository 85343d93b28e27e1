package setup

import (
	"io"
	"testing"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/cli"
	"muster/cmd/muster/internal/fleet"
	"muster/cmd/muster/internal/inventories"
	"muster/provision"
	"muster/provision/inventory"
)

func TestFleetDoesNotEndWithVerifiedAlone(t *testing.T) {
	factory := cli.NewFactory(nil, io.Discard, io.Discard)
	factory.IO.OpenPrinter(false)
	factory.Inventory.Files = []string{inventories.DefaultFile}
	factory.Inventory.Root = &cobra.Command{Use: "muster"}
	factory.Inventory.Root.PersistentFlags().String("ca-identity", "", "")
	f := &fleetOutput{io: factory.IO, inventory: factory.Inventory, fleet: &fleet.Fleet{}}
	for name, report := range map[string]*provision.Report{
		"works":  {},
		"down-1": {KubernetesDown: []provision.Finding{{}}},
		"down-2": {KubernetesDown: []provision.Finding{{}}},
		"unread": {KubernetesUnknown: true},
	} {
		f.printVerified(&inventory.Cluster{Name: name}, report)
	}
	want := "UNKNOWN whether Kubernetes works on unread; see above\nKUBERNETES IS DOWN on down-1, down-2; the fixes are above\n"
	if got := f.kubernetesSummary(); got != want {
		t.Errorf("the output ends with %q, want %q", got, want)
	}
}
