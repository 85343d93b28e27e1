package pki

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/pki/pemfile"
)

func everything(string, time.Time) bool { return true }

func mustHaveAlgorithms(t *testing.T, when string, spec Spec, b Bundle, ca, leaves Algorithm) {
	t.Helper()
	if got := AlgorithmOf(pemfile.Leaf(b.CA)); got != ca {
		t.Errorf("%s the CA is %s, want %s", when, got, ca)
	}
	for _, l := range spec.leaves() {
		if got := AlgorithmOf(pemfile.Leaf(l.load(b).Cert)); got != leaves {
			t.Errorf("%s %s is %s, want %s", when, l.path, got, leaves)
		}
	}
}

func TestKeysKeepTheirAlgorithm(t *testing.T) {
	for _, test := range []struct{ ca, leaves Algorithm }{
		{MLDSA44, MLDSA44}, {MLDSA87, MLDSA65}, {ECDSAP384, "ed25519"}, {"ed25519", "ecdsa-p521"}, {RSA3072, ECDSAP256},
	} {
		t.Run(string(test.ca), func(t *testing.T) {
			t.Parallel()
			ctx, dir, spec, owner := t.Context(), filepath.Join(t.TempDir(), "pki"), threeHosts(), identity(t)
			spec.Algorithm = ""
			adopting := spec
			adopting.Hosts, adopting.AdoptedCA, adopting.AdoptedLeaf = spec.Hosts[:1], test.ca, test.leaves
			bundle, _ := mustEnsure(t, dir, adopting)
			mustHaveAlgorithms(t, "after the adoption", adopting, bundle, test.ca, test.leaves)

			must(t, Open(dir, Keys{}).EncryptKey(ctx, []string{owner.Recipient().String()}, nil))
			store := Open(dir, Keys{IdentityFile: identityFile(t, owner)})
			bundle, _, err := store.Renew(ctx, spec, everything)
			must(t, err)
			mustHaveAlgorithms(t, "after a renewal with more hosts", spec, bundle, test.ca, test.leaves)

			_, err = store.StartRotation(ctx, spec)
			must(t, err)
			must(t, store.SwitchCA(ctx))
			bundle, _, err = store.Ensure(ctx, spec)
			must(t, err)
			mustHaveAlgorithms(t, "after a rotation", spec, bundle, test.ca, test.leaves)

			pair, _, err := store.Monitoring(ctx, spec)
			must(t, err)
			exported := ExportOf(bundle.CA, "client", pair)
			loaded, err := tls.X509KeyPair(exported[1].Content, exported[2].Content)
			must(t, err)
			if got := AlgorithmOf(loaded.Leaf); got != test.leaves {
				t.Errorf("the export is %s", got)
			}
			// Saved control-plane keys are compared by their public keys.
			if got := pemfile.PublicKeys(pemfile.Fingerprint(pair.Key)); len(got) != 1 || !slices.Equal(got, pemfile.PublicKeys(pair.Cert)) {
				t.Errorf("the fingerprint of a key contains %d keys, or another one", len(got))
			}
		})
	}
}

func TestLeavesOfALoneCAAreLikeIt(t *testing.T) {
	dir, spec := filepath.Join(t.TempDir(), "pki"), threeHosts()
	key, err := newKey(MLDSA65)
	must(t, err)
	cert, err := selfSign(key, tenYears)
	must(t, err)
	_, err = Open(dir, Keys{}).Import(t.Context(), cert, key)
	must(t, err)
	spec.Algorithm = ""
	bundle, _ := mustEnsure(t, dir, spec)
	mustHaveAlgorithms(t, "without a choice", spec, bundle, MLDSA65, MLDSA65)

	spec.Algorithm = ECDSAP384
	bundle, _ = mustEnsure(t, dir, spec)
	mustHaveAlgorithms(t, "with a choice", spec, bundle, MLDSA65, ECDSAP384)
}

func TestRequestWithMLDSA(t *testing.T) {
	dir, spec := filepath.Join(t.TempDir(), "pki"), threeHosts()
	spec.Algorithm, spec.External = MLDSA65, true
	paths, err := Open(dir, Keys{}).Requests(t.Context(), spec, nil)
	must(t, err)
	request, err := os.ReadFile(paths[0])
	must(t, err)
	ca, err := standIn(parse(t, mustSelfSign(t)))
	must(t, err)
	cert, err := ca.signRequest(request, nil, nil, time.Now(), time.Hour)
	must(t, err)
	if got := AlgorithmOf(parse(t, cert)); got != MLDSA65 {
		t.Errorf("the request is for %s", got)
	}
	_, err = Open(dir, Keys{}).Requests(t.Context(), spec, nil)
	must(t, err)
	if !bytes.Equal(readFile(t, paths[0]), request) {
		t.Error("the same request was written again")
	}
}

func mustSelfSign(t *testing.T) []byte {
	key, err := newKey(ECDSAP256)
	must(t, err)
	cert, err := selfSign(key, oneYear)
	must(t, err)
	return cert
}

func TestEd25519KeyHasTheUsualLabel(t *testing.T) {
	key, err := newKey("ed25519")
	must(t, err)
	if block, _ := pem.Decode(key); block.Type != "PRIVATE KEY" {
		t.Errorf("the label is %q", block.Type)
	}
}

func TestAlgorithmsThatAreNotCreated(t *testing.T) {
	for adopted, want := range map[Algorithm]Algorithm{"": ECDSAP256, "rsa-1024": RSA2048, "ecdsa-p224": ECDSAP256, "rsa-2560": "rsa-2560"} {
		if ca, leaf := Open(t.TempDir(), Keys{}).Algorithms(Spec{AdoptedLeaf: adopted}, "a"); ca != want || leaf != want {
			t.Errorf("%q is followed by %s and %s, want %s", adopted, ca, leaf, want)
		}
	}
}

func TestMLDSANeedsTLS13(t *testing.T) {
	spec := threeHosts()
	spec.Algorithm = MLDSA44
	limits := Limits{CipherSuites: []uint16{tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256}}
	if found, err := (Bundle{}).Conflicts(spec, "controller-0", limits); err != nil || len(found) > 0 {
		t.Errorf("with TLS 1.3: %v, %v", found, err)
	}
	found, err := Bundle{}.Conflicts(spec, "controller-0", Limits{MaxVersion: tls.VersionTLS12})
	if err != nil || len(found) != 1 || found[0].Limit != LimitMaxVersion || !strings.Contains(found[0].Reason, "needs TLS 1.3") {
		t.Errorf("with TLS 1.2: %v, %v", found, err)
	}
}

func TestOnlyRSAKeysAllowKeyEncipherment(t *testing.T) {
	for _, test := range []struct{ ca, leaves Algorithm }{{RSA2048, ECDSAP256}, {MLDSA44, RSA2048}} {
		spec := threeHosts()
		spec.Hosts, spec.Algorithm, spec.AdoptedCA, spec.AdoptedLeaf = spec.Hosts[:1], "", test.ca, test.leaves
		bundle, _ := mustEnsure(t, filepath.Join(t.TempDir(), "pki"), spec)
		for algorithm, cert := range map[Algorithm][]byte{test.ca: bundle.CA, test.leaves: bundle.Hosts[spec.Hosts[0].Name].Server.Cert} {
			if allows := parse(t, cert).KeyUsage&x509.KeyUsageKeyEncipherment != 0; allows != (algorithm == RSA2048) {
				t.Errorf("%+v: the certificate with %s allows key encipherment: %t", test, algorithm, allows)
			}
		}
	}
}
