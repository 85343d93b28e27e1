package inventory

import (
	"errors"
	"strings"
	"testing"
)

func TestAliasesOfALongString(t *testing.T) {
	first := "cluster: &a " + strings.Repeat("x", 400_000) + "\n"
	for _, rest := range []string{"controllers: [" + strings.Repeat("*a,", 150_000) + "]", strings.Repeat("---\ncluster: *a\n", 20_000)} {
		var problems Problems
		if _, _, err := LoadAll("a.yaml", strings.NewReader(first+rest)); !errors.As(err, &problems) || len(problems) != 1 || !strings.Contains(problems[0].Text, "aliases") {
			t.Errorf("%.200v", err)
		}
	}
}

func TestAddInternalAddress(t *testing.T) {
	for _, host := range []string{"Etcd_1", `{"address":"Etcd_1","internalAddress":null}`, "address: Etcd_1 # mine"} {
		text := []byte("cluster: a\ncontrollers:\n  - " + host + "\n")
		c, _, err := Load("a.yaml", strings.NewReader(string(text)))
		if err == nil {
			text, err = c.AddInternalAddress(text, 0, "10.0.0.1")
		}
		if err == nil {
			c, _, err = Load("a.yaml", strings.NewReader(string(text)))
		}
		if err != nil {
			t.Fatalf("%s: %v", host, err)
		}
		if h := c.Hosts[0]; h.InternalAddress != "10.0.0.1" || h.SSH.Destination(h.Address) != "Etcd_1" {
			t.Errorf("%s: %+v", host, h)
		}
		if _, err := c.AddInternalAddress(text, 0, "10.0.0.2"); err == nil {
			t.Errorf("%s: a value was replaced", host)
		}
	}
}
