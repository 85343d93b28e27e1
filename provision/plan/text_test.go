package plan

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"slices"
	"testing"
)

var update = flag.Bool("update", false, "rewrite the golden files")

func TestText(t *testing.T) {
	p := &Plan{Cluster: "prod", Hosts: []string{"a", "b", "c"}, Changes: []Change{
		{Action: Create, Kind: Certificate, Name: "hosts/c/server.crt", Details: []string{"missing"}},
		{Host: "a", Action: Update, Kind: Unit, Name: "/etc/systemd/system/musterd.service",
			Details: []string{"--heartbeat-interval: 100 -> 150"}},
		{Host: "a", Action: Restart, Kind: Service, Name: "musterd.service"},
		{Host: "b", Action: Update, Kind: Unit, Name: "/etc/systemd/system/musterd.service",
			Details: []string{"--heartbeat-interval: 100 -> 150"}},
		{Host: "b", Action: Restart, Kind: Service, Name: "musterd.service"},
		{Host: "c", Action: Note, Kind: Link, Name: "/usr/local/bin/etcdctl",
			Details: []string{"it exists and is not muster's; it is left alone"}},
		{Action: Add, Kind: Member, Name: "c", Details: []string{"as a learner, with the peer URL https://c:2380"}},
		{Action: Remove, Kind: Member, Name: "d", Details: []string{"4 at https://d:2380, which is not in the inventory"}},
	}}
	var got bytes.Buffer
	for _, colors := range []bool{false, true} {
		if err := p.WriteText(&got, colors); err != nil {
			t.Fatal(err)
		}
		fmt.Fprintln(&got, p.Summary())
	}
	const golden = "testdata/text.golden"
	if *update {
		if err := os.WriteFile(golden, got.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(golden)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(got.Bytes(), want) {
		t.Errorf("differs from %s; -update rewrites it\n%s", golden, &got)
	}
}

func TestDifference(t *testing.T) {
	one := &Plan{Changes: []Change{{Host: "a", Action: Create, Kind: Link, Name: "x"}}}
	none := &Plan{}
	if d := Difference(one, one); d != "" || one.Fingerprint() != (&Plan{Changes: slices.Clone(one.Changes)}).Fingerprint() {
		t.Errorf("a plan differs from itself: %q", d)
	}
	for _, test := range []struct {
		approved, now *Plan
		want          string
	}{{none, one, "not in the approved plan: a: create link x"}, {one, none, "no longer in the plan: a: create link x"}} {
		if d := Difference(test.approved, test.now); d != test.want {
			t.Errorf("difference %q, want %q", d, test.want)
		}
	}
	if one.Fingerprint() == none.Fingerprint() {
		t.Error("two plans have one fingerprint")
	}
}

// What another cluster's run does to certificates that are shared makes no other
// plan; anything else does.
func TestSharedCertificatesAreNoOtherPlan(t *testing.T) {
	own := Change{Host: "events-0", Action: Create, Kind: Certificate, Name: "/etc/muster/pki/server.crt"}
	before := &Plan{Cluster: "events", Hosts: []string{"events-0"}, Changes: []Change{
		{Action: Create, Kind: Certificate, Name: "ca.crt", Details: []string{"missing"}, Shared: true},
		{Host: "events-0", Action: Create, Kind: Certificate, Name: "/etc/muster/pki/ca.crt", Details: []string{"a new one"}, Shared: true},
		own,
	}}
	after := &Plan{Cluster: "events", Hosts: before.Hosts, Changes: []Change{
		{Host: "events-0", Action: Create, Kind: Certificate, Name: "/etc/muster/pki/ca.crt",
			Details: []string{"etcd-ca, until 2036"}, Shared: true},
		own,
	}}
	if d := Difference(before, after); d != "" || before.Fingerprint() != after.Fingerprint() {
		t.Errorf("difference %q, fingerprints %s and %s", d, before.Fingerprint(), after.Fingerprint())
	}
	for name, change := range map[string]func(*Change){
		"the action":      func(c *Change) { c.Action = Update },
		"who shares it":   func(c *Change) { c.Shared = false },
		"another one":     func(c *Change) { c.Name = "/etc/muster/pki/peer.crt" },
		"on another host": func(c *Change) { c.Host = "events-1" },
	} {
		other := &Plan{Cluster: "events", Hosts: before.Hosts, Changes: slices.Clone(after.Changes)}
		change(&other.Changes[0])
		if Difference(before, other) == "" || before.Fingerprint() == other.Fingerprint() {
			t.Errorf("%s makes no difference", name)
		}
	}
}
