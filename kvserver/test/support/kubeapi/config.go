// Package kubeapi starts a kube-apiserver for a test, as a process or on a host. It imports only the
// standard library, because the module for Kubernetes has it as a symbolic link.
package kubeapi

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

const (
	// Token is that of the administrator.
	Token = "administrator"
	// AccountKey is the name of the file with the key of the service accounts.
	AccountKey = "sa.key"
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// WriteKeys creates the files that Flags names, unless the directory has them.
func WriteKeys(t testing.TB, dir string) {
	t.Helper()
	file := filepath.Join(dir, AccountKey)
	if _, err := os.Stat(file); err == nil {
		return
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	check(t, err)
	der, err := x509.MarshalECPrivateKey(key)
	check(t, err)
	check(t, os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der}), 0o600))
	check(t, os.WriteFile(filepath.Join(dir, "tokens"), []byte(Token+",admin,1,system:masters\n"), 0o600))
}

// Flags returns what every kube-apiserver needs, with the keys in a directory.
func Flags(dir string) []string {
	key := filepath.Join(dir, AccountKey)
	return []string{
		"--service-account-key-file=" + key, "--service-account-signing-key-file=" + key,
		"--service-account-issuer=https://kubernetes.default.svc", "--service-cluster-ip-range=10.96.0.0/16",
		"--token-auth-file=" + filepath.Join(dir, "tokens"),
	}
}

// HostFlags is Flags for a host to which muster has delivered the certificates.
func HostFlags(address, dir string) []string {
	const pki = "/etc/kubernetes/pki/"
	return append(Flags(dir), "--advertise-address="+address, "--authorization-mode=RBAC", "--etcd-cafile="+pki+"etcd/ca.crt",
		"--etcd-certfile="+pki+"apiserver-etcd-client.crt", "--etcd-keyfile="+pki+"apiserver-etcd-client.key")
}

// Unit returns a service of systemd. Fewer garbage collections save much of the processor time of a start.
func Unit(program string, flags []string) string {
	return fmt.Sprintf(`[Service]
Environment=GOGC=400
ExecStart=%s \
  %s
Restart=always
RestartSec=1

[Install]
WantedBy=multi-user.target
`, program, strings.Join(flags, " \\\n  "))
}

// Kubeconfig returns that of the administrator for the kube-apiserver at HOST:PORT.
func Kubeconfig(address string) string {
	return fmt.Sprintf(`{apiVersion: v1, kind: Config, current-context: c, contexts: [{name: c, context: {cluster: c, user: u}}],
  clusters: [{name: c, cluster: {server: "https://%s", insecure-skip-tls-verify: true}}], users: [{name: u, user: {token: %s}}]}
`, address, Token)
}

// Client does not verify the servers, which the test has started.
func Client(timeout time.Duration, identity ...tls.Certificate) *http.Client {
	config := &tls.Config{InsecureSkipVerify: true, Certificates: identity}
	return &http.Client{Timeout: timeout, Transport: &http.Transport{TLSClientConfig: config, MaxIdleConnsPerHost: 32}}
}

// Ready returns why the kube-apiserver at HOST:PORT is not ready.
func Ready(client *http.Client, address string) error {
	request, err := http.NewRequest(http.MethodGet, "https://"+address+"/readyz", nil)
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+Token)
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("/readyz: %s: %s", response.Status, text)
	}
	return err
}
