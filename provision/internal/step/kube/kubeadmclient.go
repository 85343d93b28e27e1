package kube

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"gopkg.in/yaml.v3"

	"muster/provision/internal/engine"
)

const (
	// APIServerManifest exists on the control-plane nodes of kubeadm.
	APIServerManifest = "/etc/kubernetes/manifests/kube-apiserver.yaml"

	adminConf     = "/etc/kubernetes/admin.conf"
	configMapPath = "/api/v1/namespaces/kube-system/configmaps/kubeadm-config"
	requestLimit  = 5 * time.Second
	responseLimit = 4 << 20 // a ConfigMap has at most 1 MiB of data
)

// errNoConfig is returned for a host without a control plane, and before kubeadm init has ended.
var errNoConfig = errors.New("kubeadm has no configuration")

// client sends requests to the Kubernetes API from a control-plane node, as its administrator.
type client struct {
	server string
	http   *http.Client
}

func newClient(ctx context.Context, h *engine.Host) (*client, error) {
	files, err := h.ReadSecret(ctx, "read "+adminConf, []string{adminConf, APIServerManifest})
	if err != nil {
		return nil, err
	}
	if len(files[adminConf]) == 0 || len(files[APIServerManifest]) == 0 {
		return nil, errNoConfig
	}
	server, config, err := readKubeconfig(files[adminConf])
	if err != nil {
		return nil, fmt.Errorf("%s %w", adminConf, err)
	}
	transport := &http.Transport{DialContext: h.Remote.DialContext, TLSClientConfig: config, DisableKeepAlives: true}
	return &client{server, &http.Client{Transport: transport, Timeout: requestLimit}}, nil
}

// readKubeconfig reads a file as kubeadm writes it. The errors quote nothing of it: it has a key.
func readKubeconfig(text []byte) (server string, config *tls.Config, err error) {
	var file struct {
		Clusters []struct{ Cluster map[string]any }
		Users    []struct {
			Name string
			User map[string]any
		}
	}
	if yaml.Unmarshal(text, &file) != nil || len(file.Clusters) != 1 || len(file.Users) == 0 {
		return "", nil, errors.New("is not a kubeconfig file for one cluster")
	}
	cluster, user := file.Clusters[0].Cluster, file.Users[0].User
	for _, u := range file.Users {
		if u.Name == "kubernetes-admin" {
			user = u.User
		}
	}
	decode := func(value any) []byte {
		data, _ := base64.StdEncoding.DecodeString(fmt.Sprint(value)) // a bad value is not PEM either
		return data
	}
	roots := x509.NewCertPool()
	pair, err := tls.X509KeyPair(decode(user["client-certificate-data"]), decode(user["client-key-data"]))
	if err != nil || !roots.AppendCertsFromPEM(decode(cluster["certificate-authority-data"])) {
		return "", nil, errors.New("does not contain a CA, a client certificate and its key")
	}
	return fmt.Sprint(cluster["server"]), &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12}, nil
}

// configMap has the fields that muster reads and patches. A nil annotation is removed.
type configMap struct {
	Metadata struct {
		ResourceVersion string             `json:"resourceVersion"`
		Annotations     map[string]*string `json:"annotations,omitempty"`
	} `json:"metadata"`
	Data struct{ ClusterConfiguration string } `json:"data"`
}

func (c *client) get(ctx context.Context) (cm configMap, err error) {
	text, err := c.send(ctx, http.MethodGet, nil)
	if err == nil {
		err = json.Unmarshal(text, &cm)
	}
	return cm, err
}

// patch fails if the ConfigMap has changed since it was read.
func (c *client) patch(ctx context.Context, cm configMap) error {
	body, err := json.Marshal(cm)
	if err == nil {
		_, err = c.send(ctx, http.MethodPatch, body)
	}
	return err
}

func (c *client) send(ctx context.Context, method string, body []byte) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, method, c.server+configMapPath, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Content-Type", "application/merge-patch+json")
	response, err := c.http.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	switch response.StatusCode {
	case http.StatusOK:
		return io.ReadAll(io.LimitReader(response.Body, responseLimit))
	case http.StatusNotFound:
		return nil, errNoConfig
	}
	return nil, fmt.Errorf("the Kubernetes API at %s answers %s", c.server, response.Status)
}
