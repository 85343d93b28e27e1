package apply

import (
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/ui/paste"
	"muster/cmd/muster/internal/ui/prompt"
	"muster/cmd/muster/internal/ui/terminal"
	"muster/provision"
	"muster/provision/inventory"
)

func TestApplyBeginsWithItsProblems(t *testing.T) {
	down := provision.Finding{Where: "cp1", What: "the kube-apiserver lacks its certificate", Remedy: "run muster certs renew"}
	cluster, _, err := inventory.Load("muster.yaml", strings.NewReader("cluster: a\ncontrollers: [192.0.2.1]\n"), inventory.WithoutSSH())
	if err != nil {
		t.Fatal(err)
	}
	root, certs := &cobra.Command{Use: "muster"}, &cobra.Command{Use: "certs"}
	root.PersistentFlags().StringP("file", "f", "", "")
	root.AddCommand(certs, &cobra.Command{Use: "status"})
	certs.AddCommand(&cobra.Command{Use: "renew"})
	for want, report := range map[string]*provision.Report{
		"KUBERNETES IS DOWN":               {KubernetesDown: []provision.Finding{down}},
		"muster certs renew -f other.yaml": {KubernetesDown: []provision.Finding{down}},
		"lacks its certificate":            {Remaining: []provision.Finding{down}},
		"UNKNOWN whether Kubernetes works": {KubernetesUnknown: true},
		"muster status -f other.yaml":      {KubernetesUnknown: true},
	} {
		streams := terminal.New(nil, io.Discard, io.Discard)
		streams.Advice = paste.Completer{Root: root, Flags: []paste.Flag{{Long: "--file", Short: "-f", Values: []string{"other.yaml"}}}}
		a := New(streams, prompt.New(streams, nil), &inventories.Loader{}, nil)
		var out strings.Builder
		a.printApplied(&out, cluster, report, false, false)
		if before, _, _ := strings.Cut(out.String(), " verified"); !strings.Contains(before, want) {
			t.Errorf("%q does not precede the result:\n%s", want, &out)
		}
	}
}
