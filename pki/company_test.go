package pki

import (
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cloudflare/cfssl/helpers"

	"muster/provision/hint"
)

// companyCA returns a CA with the limits of a template, and its key. Without a parent it is a root.
func companyCA(t *testing.T, template x509.Certificate, parent *authority) (authority, []byte) {
	keyPEM, _ := newKey(ECDSAP256)
	key, _ := helpers.ParsePrivateKeyPEM(keyPEM)
	template.Subject, template.IsCA, template.BasicConstraintsValid = pkix.Name{CommonName: rand.Text()}, true, true
	template.NotBefore, template.NotAfter = time.Now().Add(-time.Hour), time.Now().Add(tenYears)
	if parent == nil {
		parent = &authority{cert: &template, key: key}
	}
	der, err := x509.CreateCertificate(rand.Reader, &template, parent.cert, key.Public(), parent.key)
	if err != nil {
		t.Fatal(err)
	}
	ca, err := parseAuthority(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), keyPEM)
	if err != nil {
		t.Fatal(err)
	}
	return ca, keyPEM
}

func companyHost() Spec {
	spec := threeHosts()
	spec.Hosts = []Host{{Name: "a.corp.example", SANs: []string{"10.0.0.1", "alias"}, Optional: []string{"alias"}}}
	return spec
}

func onlyNetwork(cidr string) x509.Certificate {
	_, network, _ := net.ParseCIDR(cidr)
	return x509.Certificate{PermittedDNSDomains: []string{"corp.example"}, PermittedIPRanges: []*net.IPNet{network}}
}

func TestCompanyCAWithItsKey(t *testing.T) {
	for name, c := range map[string]struct {
		root, issuing x509.Certificate
		refusal       string
	}{
		"constraints":             {issuing: onlyNetwork("10.0.0.0/8")},
		"constraints of the root": {root: onlyNetwork("10.0.0.0/8")},
		"another network":         {issuing: onlyNetwork("192.168.0.0/16"), refusal: "10.0.0.1"},
		"for servers only":        {issuing: x509.Certificate{ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}}, refusal: "as a client"},
	} {
		t.Run(name, func(t *testing.T) {
			dir, spec := t.TempDir(), companyHost()
			root, _ := companyCA(t, c.root, nil)
			issuing, key := companyCA(t, c.issuing, &root)
			os.WriteFile(filepath.Join(dir, "ca.pem"), slices.Concat(issuing.bundle, root.bundle), 0o600)
			os.WriteFile(filepath.Join(dir, "ca-key.pem"), key, 0o600)
			_, _, err := Open(dir, Keys{}).Examine(spec)
			if _, rename, found := strings.Cut(hint.Of(err), ": "); !found || exec.Command("sh", "-c", rename).Run() != nil {
				t.Fatalf("the names of cfssl: %v; %s", err, hint.Of(err))
			}
			_, _, planned := Open(dir, Keys{}).Examine(spec)
			bundle, _, applied := Open(dir, Keys{}).Ensure(t.Context(), spec)
			for _, err := range []error{planned, applied} {
				if (err == nil) != (c.refusal == "") || !strings.Contains(fmt.Sprint(err), c.refusal) {
					t.Fatalf("%v, want %q", err, c.refusal)
				}
			}
			if c.refusal != "" {
				return
			}
			names := sansOf(parse(t, bundle.Hosts["a.corp.example"].Server.Cert))
			if !slices.Equal(names, []string{"10.0.0.1", "a.corp.example"}) || ServesLoopback(dir, spec) {
				t.Errorf("names %v", names)
			}
			if _, changes := mustEnsure(t, dir, spec); len(changes) > 0 {
				t.Errorf("the second run makes %v", changes)
			}
		})
	}
}

func TestCompanyCASignsRequests(t *testing.T) {
	for name, c := range map[string]struct {
		root, issuing  x509.Certificate
		noIntermediate bool
		refusal        string
	}{
		"no loopback":      {issuing: onlyNetwork("10.0.0.0/8")},
		"another network":  {issuing: onlyNetwork("192.168.0.0/16"), refusal: "10.0.0.1"},
		"for clients only": {issuing: x509.Certificate{ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}, refusal: "as a server"},
		"path length":      {root: x509.Certificate{MaxPathLenZero: true}, refusal: "path length"},
		"no intermediate":  {noIntermediate: true, refusal: "intermediate CAs belong"},
	} {
		t.Run(name, func(t *testing.T) {
			dir, spec := t.TempDir(), companyHost()
			spec.External = true
			root, _ := companyCA(t, c.root, nil)
			issuing, _ := companyCA(t, c.issuing, &root)
			store := Open(dir, Keys{})
			if _, err := store.Requests(t.Context(), spec, nil); err != nil {
				t.Fatal(err)
			}
			os.WriteFile(filepath.Join(dir, caCert), root.bundle, 0o600)
			for _, l := range spec.leaves() {
				request, _ := os.ReadFile(filepath.Join(dir, l.requestPath()))
				cert, err := issuing.signRequest(request, l.usages, nil, time.Now(), oneYear)
				if err != nil {
					t.Fatal(err)
				}
				if !c.noIntermediate {
					cert = append(cert, issuing.bundle...)
				}
				os.WriteFile(filepath.Join(dir, l.certPath()), cert, 0o600)
			}
			if _, _, err := store.Ensure(t.Context(), spec); (err == nil) != (c.refusal == "") || !strings.Contains(fmt.Sprint(err), c.refusal) {
				t.Errorf("%v, want %q", err, c.refusal)
			}
			in, _ := store.Inspect(spec)
			if problems := in.Certificates[1].Problems; (problems == nil) != (c.refusal == "") {
				t.Errorf("the check finds %v", problems)
			}
		})
	}
}

func TestRequestsKeepTheLoopbackNamesOfACluster(t *testing.T) {
	dir, spec := t.TempDir(), companyHost()
	mustEnsure(t, dir, spec)
	spec.Hosts = append(spec.Hosts, Host{Name: "new"})
	if _, err := Open(dir, Keys{}).Requests(t.Context(), spec, func(string, time.Time) bool { return true }); err != nil {
		t.Fatal(err)
	}
	for _, h := range spec.Hosts {
		text, _ := os.ReadFile(filepath.Join(dir, hostsDir, h.Name, "server.csr"))
		if request, err := helpers.ParseCSRPEM(text); err != nil || !slices.Contains(request.DNSNames, "localhost") {
			t.Errorf("%s: no request for localhost: %v", h.Name, err)
		}
	}
}
