package released

import (
	"bytes"
	"crypto/sha256"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/cloudflare/cfssl/helpers"

	"muster/pki"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/workstation"
	"muster/provision/inventory"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// mustBeWhole fails if a value lacks a field of the file that it was read from.
func mustBeWhole(t *testing.T, file string, value any) {
	t.Helper()
	var stored, kept map[string]any
	text, err := os.ReadFile(file)
	must(t, err)
	must(t, json.Unmarshal(text, &stored))
	text, err = json.Marshal(value)
	must(t, err)
	must(t, json.Unmarshal(text, &kept))
	delete(stored, "format")
	for field, want := range stored {
		if !reflect.DeepEqual(kept[field], want) {
			t.Errorf("%s has %s: %v, which is read as %v", filepath.Base(file), field, want, kept[field])
		}
	}
}

// Each archive is from testdata/write, with the release that has brought a format.
func TestWhatReleasesHaveStored(t *testing.T) {
	for commit, has := range map[string]struct{ ledger, export, operations bool }{
		"537527d": {},
		"7ce39c2": {ledger: true},
		"573354a": {ledger: true, export: true},
		"f154136": {ledger: true, export: true},
		"6a657f5": {ledger: true, export: true, operations: true},
	} {
		t.Run(commit, func(t *testing.T) {
			dir := t.TempDir()
			must(t, exec.CommandContext(t.Context(), "tar", "-xzf", "testdata/stored/"+commit+".tar.gz", "-C", dir).Run())
			text, err := os.ReadFile(filepath.Join(dir, "inventory.yaml"))
			must(t, err)
			cluster, _, err := inventory.Load(filepath.Join(dir, "inventory.yaml"), bytes.NewReader(text), inventory.WithoutSSH())
			must(t, err)

			var record actual.Record
			text, err = os.ReadFile(filepath.Join(dir, "cluster.json"))
			must(t, err)
			must(t, json.Unmarshal(text, &record))
			mustBeWhole(t, filepath.Join(dir, "cluster.json"), record)

			if has.ledger {
				ledger, err := workstation.ReadLedger(cluster)
				must(t, err)
				mustBeWhole(t, workstation.LedgerPath(cluster), ledger)
			}

			if has.operations {
				mustReadOperations(t, filepath.Join(dir, "operations.jsonl"))
			}

			store := pki.Open(cluster.PKI.Dir, pki.Keys{IdentityFile: filepath.Join(dir, "identity")})
			if has.export {
				copies, err := store.Copies(time.Now())
				if err != nil || len(copies) != 1 || !strings.HasSuffix(copies[0].Dir, "/exported") {
					t.Errorf("the exports are %+v (%v)", copies, err)
				}
			}
			mustSignAsBefore(t, store, desired.Certificates(cluster), record.CA)
		})
	}
}

// mustSignAsBefore renews all certificates, which works at any date until the CA ends in 2056.
func mustSignAsBefore(t *testing.T, store *pki.Store, spec pki.Spec, caSum string) {
	t.Helper()
	_, _, err := store.Renew(t.Context(), spec, func(string, time.Time) bool { return true })
	must(t, err)
	ca, err := helpers.ParseCertificatePEM(store.Trusted())
	must(t, err)
	if sum := fmt.Sprintf("%x", sha256.Sum256(ca.Raw)); sum != caSum {
		t.Errorf("the directory has the CA %s, and the host %s", sum, caSum)
	}
	client, err := store.ValidClient()
	must(t, err)
	pair, err := tls.X509KeyPair(client.Cert, client.Key)
	must(t, err)
	must(t, pair.Leaf.CheckSignatureFrom(ca))
}

// mustReadOperations reads each record whole.
func mustReadOperations(t *testing.T, file string) {
	t.Helper()
	text, err := os.ReadFile(file)
	must(t, err)
	var records []actual.Operation
	for line := range bytes.Lines(text) {
		var record actual.Operation
		decoder := json.NewDecoder(bytes.NewReader(line))
		decoder.DisallowUnknownFields()
		must(t, decoder.Decode(&record))
		records = append(records, record)
	}
	last := actual.LastOperations(records)
	if len(last) == 0 || last[0].Command != "apply" || last[0].Result != "ok" {
		t.Errorf("the operations are %+v", last)
	}
}
