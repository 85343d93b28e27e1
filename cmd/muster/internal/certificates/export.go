// Package certificates writes the files that clients of a cluster need, for certs export, monitoring and ctl.
package certificates

import (
	"archive/tar"
	"context"
	"fmt"
	"io"
	"path/filepath"
	"time"

	"muster/cmd/muster/internal/usage"
	"muster/pki"
	"muster/provision"
	"muster/provision/inventory"
)

// ClientFiles are what a client of the cluster with this name needs, a kube-apiserver
// when there is none. They are created when they are missing.
func ClientFiles(ctx context.Context, cluster *inventory.Cluster, store *pki.Store, client string, nameless bool) ([]pki.File, error) {
	if err := CheckExisting(cluster, store); err != nil {
		return nil, err
	}
	spec := provision.CertificateSpec(cluster)
	var pair pki.Pair
	var err error
	if nameless {
		pair, _, err = store.NamelessClient(ctx, spec, client)
	} else if client != "" {
		pair, _, err = store.Client(ctx, spec, client)
	}
	if err != nil {
		return nil, err
	}
	// New certificates for the members would stay on the workstation.
	spec.PostponeRenewal = client != ""
	bundle, _, err := store.Ensure(ctx, spec)
	if err != nil {
		return nil, err
	}
	if client == "" {
		return pki.ExportOf(bundle.CA, pki.APIServerName, bundle.APIServerEtcdClient), nil
	}
	return pki.ExportOf(bundle.CA, client, pair), nil
}

// CheckExisting returns an error unless the cluster has a CA.
func CheckExisting(cluster *inventory.Cluster, store *pki.Store) error {
	if in, err := store.Inspect(provision.CertificateSpec(cluster)); err != nil {
		return err
	} else if len(in.Bundle.CA) == 0 {
		return usage.Error(fmt.Errorf("there are no certificates in %s yet", cluster.PKI.Dir), "run muster apply to create them, or muster certs recover to copy those of an existing cluster from its hosts")
	}
	return nil
}

// WriteTar writes files as a tar archive.
func WriteTar(out io.Writer, files []pki.File) error {
	w := tar.NewWriter(out)
	for _, f := range files {
		header := &tar.Header{Name: f.Name, Mode: int64(f.Mode), Size: int64(len(f.Content)), ModTime: time.Now().Truncate(time.Second), Uname: "root", Gname: "root"}
		if err := w.WriteHeader(header); err != nil {
			return err
		}
		if _, err := w.Write(f.Content); err != nil {
			return err
		}
	}
	return w.Close()
}

// Destination describes an export of ClientFiles to a directory, or to "-".
func Destination(to, client string, nameless bool) pki.Destination {
	dir, err := filepath.Abs(to)
	if err != nil || to == "-" {
		return pki.Destination{}
	}
	args := []string{"certs", "export", "--client", client}
	if client == "" {
		args = []string{"certs", "export", "--for", "kube-apiserver"}
	}
	if nameless {
		args = append(args, "--no-common-name")
	}
	return pki.Destination{Dir: dir, Args: append(args, dir)}
}

// NoteCopy records an export, so that muster can tell when it expires. It only warns of a failure, because the files are written.
func NoteCopy(ctx context.Context, warnings io.Writer, store *pki.Store, files []pki.File, to pki.Destination) {
	if err := store.NoteCopy(ctx, files, to); err != nil {
		fmt.Fprintf(warnings, "warning: muster cannot tell you when these files expire: %v\n", err)
	}
}
