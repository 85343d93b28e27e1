package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cloudflare/cfssl/helpers"

	"muster/pki"
	"muster/provision"
	"muster/provision/inventory"
)

func TestMonitoringKeyIsRestrictedOrWarns(t *testing.T) {
	t.Parallel()
	other, err := os.Executable() // a program that is not musterd
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ server, user, warning string }{
		{"", pki.MonitoringUser, ""},
		{"server: {binary: " + other + "}\n", monitoringClient, "can read and delete all data"},
	} {
		cluster, _, err := inventory.Load(filepath.Join(t.TempDir(), "muster.yaml"), strings.NewReader("cluster: prod\ncontrollers: [192.0.2.10]\n"+c.server))
		if err != nil {
			t.Fatal(err)
		}
		if _, _, err := pki.Open(cluster.PKI.Dir, pki.Keys{}).Ensure(t.Context(), provision.CertificateSpec(cluster)); err != nil {
			t.Fatal(err)
		}
		var warnings bytes.Buffer
		a := &app{}
		a.err = &warnings
		_, files, err := a.monitoringFiles(t.Context(), cluster)
		if err != nil {
			t.Fatal(err)
		}
		cert, err := helpers.ParseCertificatePEM(files[1].Content)
		if err != nil {
			t.Fatal(err)
		}
		if got := warnings.String(); cert.Subject.CommonName != c.user || !strings.Contains(got, c.warning) || (got == "") != (c.warning == "") {
			t.Errorf("with %q the certificate is for %q, and the command says %q", c.server, cert.Subject.CommonName, got)
		}
	}
}
