package rootcmd

import (
	"io"
	"strings"
	"testing"

	"muster/cmd/muster/internal/cli"
	"muster/provision/inventory"
)

func TestPrintedCommandsHaveTheFlagsOfTheRun(t *testing.T) {
	factory := cli.NewFactory(nil, io.Discard, io.Discard)
	if err := New(factory).ParseFlags([]string{"-f", "my lab.yaml", "--ca-identity", "me.key"}); err != nil {
		t.Fatal(err)
	}
	advice := factory.Inventory.Completer(true, &inventory.Cluster{Name: "lab", Hosts: []inventory.Host{{Name: "a"}, {Name: "b"}}})
	for _, text := range []string{ // ^ stands for the flags
		"run muster replace a b^; a new member gets the data",
		"run muster recover --from a^ for this, or muster restore --history c0.1 --at 2026-12-18T14:05:00.1Z^ for that",
		"muster restore 'my backups/s.db' --identity IDENTITY-FILE^",
		"(see muster status^), then muster certs renew --all^ again.",
		"muster exec a^ -- rm -rf /var/lib/muster",
		"muster apply --new-cluster^ starts without data; run muster doctor^.",
		"muster asks first; musterd salvage; muster --help; /var/lib/muster is empty",
	} {
		want := strings.ReplaceAll(text, "^", " -f 'my lab.yaml' --cluster lab --ca-identity me.key")
		if got := advice.Complete(strings.ReplaceAll(text, "^", "")); got != want || advice.Complete(got) != want {
			t.Errorf("got  %s\nthen %s\nwant %s", got, advice.Complete(got), want)
		}
	}
}
