package preflight

import (
	"strings"
	"testing"

	"muster/pki"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/desired"
	"muster/provision/inventory"
)

func TestStoreKeys(t *testing.T) {
	const text = "cluster: prod\ncontrollers: [10.0.0.1]\nbackup: {to: s3://backups/prod, credentials: missing}\n"
	cluster, _, err := inventory.Load(t.TempDir()+"/muster.yaml", strings.NewReader(text), inventory.OptionalStoreKeys())
	if err != nil {
		t.Fatal(err)
	}
	want, err := desired.For(cluster, pki.Bundle{Hosts: map[string]pki.HostPairs{"controller-0": {}}}, desired.Known{})
	if err != nil {
		t.Fatal(err)
	}
	keys, unit := desired.StoreKeys(cluster), want[0].Units[0].Path
	for problem, files := range map[string]map[string]actual.FileFact{
		"":                         {keys: {}, unit: {Text: "--backup-to s3://backups/prod"}},
		"this host needs the keys": {},
		// The profile has named it, and the unit would lose the flag.
		"the CA of the S3 service": {keys: {}, unit: {Text: "--backup-ca /etc/muster/pki/backup-ca.pem"}},
	} {
		run := &engine.Run{Cluster: cluster}
		run.AddHosts()
		run.Hosts[0].Want, run.Hosts[0].Facts.Files = want[0], files
		found, err := Examiner{Run: run}.Examine(run.Hosts, StoreKeys)
		if err != nil || (len(found.Problems) == 0) != (problem == "") || problem != "" && !strings.Contains(found.Problems[0].Text, problem) {
			t.Errorf("problems %v, error %v, want %q", found.Problems, err, problem)
		}
	}
}
