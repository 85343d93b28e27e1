package adoption

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"strings"

	"muster/pki"
	"muster/provision/etcdclient"
	"muster/provision/internal/engine"
	"muster/provision/internal/etcd/etcdconfig"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/hostdata"
	"muster/provision/internal/host/query"
	"muster/provision/internal/step/kube"
	"muster/provision/internal/step/oldetcd"
	"muster/provision/inventory"
	"muster/provision/remote"
)

// Old is the etcd that somebody else has installed on a host, and what is
// needed to take it over. The pair of its client stays in memory.
type Old struct {
	oldetcd.Etcd
	// Unit runs it; empty when the kubelet does.
	Unit string
	// Owner of the data directory, USER:GROUP; empty when it does not exist.
	Owner string
	// HasData says that there is a member's data in it.
	HasData bool
	// CACert is in PEM. CAKey is the path of its key on the host, once Survey
	// has found it. OnePeerCA says that the peers are trusted by the same CA.
	CACert    []byte
	CAKey     string
	OnePeerCA bool
	// Mount is the mount point of the file system that has the data.
	Mount string
	// ControlPlane says that kubeadm runs a kube-apiserver on the host.
	ControlPlane bool

	seen        *oldetcd.Installation
	client      pki.Pair
	clientFiles oldetcd.Pair
	serverCert  []byte
	peerCert    []byte
	names       []string // in the server and peer certificates
	keyFiles    []string // may have the CA key
	keyFault    string   // names one of keyFiles that cannot be parsed, and the cause
	sharedCA    bool     // with Kubernetes
	closedDir   string   // keeps the new member from its data directory
	ignoresV2   bool
	namedDir    string // the data directory before links were resolved

	// Resources are the requests and limits of the old member, apart from kubeadm's defaults.
	Resources inventory.Resources
}

// oldScript looks at the data directory and at the CA $2.
const oldScript = `datadir=$1
section mount; mount_of "$datadir"
if [ -d "$datadir" ]; then
	section owner; must stat -L -c '%U:%G' -- "$datadir"
	section ids; must stat -L -c '%u:%g' -- "$datadir"
	section directory; must readlink -f "$datadir"
fi
if [ -d "$datadir/member" ]; then section data; must ls -A "$datadir/member"; fi
if [ -f "$2" ]; then section ca; must readlink -f "$2"; fi
[ ! -f ` + kube.APIServerManifest + ` ] || section control-plane`

// FindOld finds the etcd of a host. Without one the error is, or wraps,
// oldetcd.ErrNothing. It only reads.
func FindOld(ctx context.Context, h *engine.Host) (*Old, error) {
	seen, err := oldetcd.Find(ctx, h)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", h.Name, err)
	}
	o := &Old{Etcd: seen.Etcd, Unit: seen.Unit, seen: seen, namedDir: seen.DataDir()}
	sections, err := query.All(ctx, h.Remote, remote.Command{
		Label: "read the data directory of etcd", Functions: hostdata.LookFunctions, Script: oldScript, Args: []string{o.DataDir(), o.CA()},
	})
	if err != nil {
		return nil, err
	}
	told := func(name string) string { return sections.Get(name).Text() }
	o.Owner, o.Mount, o.HasData, o.ControlPlane = told("owner"), told("mount"), told("data") != "", sections.Has("control-plane")
	if strings.Contains(o.Owner, "UNKNOWN") {
		o.Owner = told("ids")
	}
	o.Flags["data-dir"] = cmp.Or(told("directory"), o.DataDir())
	if o.Resources, err = oldetcd.Resources(ctx, h, o.Unit, o.Source); err != nil {
		return nil, err
	}
	if !strings.HasPrefix(o.ClientURL(), "https:") {
		return o, nil
	}
	linked := oldetcd.Etcd{Flags: map[string]string{"trusted-ca-file": told("ca")}}
	o.keyFiles = append(o.CAKeys(), linked.CAKeys()...)
	return o, o.readCertificates(ctx, h)
}

func (o *Old) readCertificates(ctx context.Context, h *engine.Host) error {
	pairs := append(o.Clients(), oldetcd.Pair{Cert: o.Flags["peer-cert-file"], Key: o.Flags["peer-key-file"]})
	paths := []string{o.CA(), o.PeerCA()}
	for _, p := range pairs {
		paths = append(paths, p.Cert, p.Key)
	}
	for _, p := range o.seen.Kubernetes {
		paths = append(paths, p.Flags["client-ca-file"], p.Flags["cluster-signing-cert-file"])
	}
	files, err := h.ReadSecret(ctx, "read the certificates of the etcd", paths)
	if err != nil {
		return err
	}
	o.CACert, o.serverCert, o.peerCert = files[o.CA()], files[o.Flags["cert-file"]], files[o.Flags["peer-cert-file"]]
	if o.CA() != "" && len(o.CACert) == 0 && !h.Facts.Adoption.Done {
		return fmt.Errorf("%s: %s sets the CA %s, which does not exist", h.Name, o.Source, o.CA())
	}
	o.names = namesIn(o.serverCert, o.peerCert)
	o.OnePeerCA = bytes.Equal(files[o.PeerCA()], o.CACert)
	o.clientFiles = pairs[0] // where an operator can put one
	for _, p := range slices.Backward(pairs) {
		if len(files[p.Key]) > 0 && accepts(o.CACert, o.Flags["client-cert-allowed-hostname"], files[p.Cert]) {
			o.client, o.clientFiles = pki.Pair{Cert: files[p.Cert], Key: files[p.Key]}, p
		}
	}
	// The control plane may be on other hosts. The guides that share a CA name it after Kubernetes.
	ca := firstCertificate(o.CACert)
	o.sharedCA = ca != nil && strings.HasPrefix(strings.ToLower(ca.Subject.CommonName), "kubernetes")
	for _, p := range o.seen.Kubernetes {
		signs := sharesCA(o.CACert, files[p.Flags["cluster-signing-cert-file"]])
		if signs {
			o.keyFiles = append(o.keyFiles, p.Flags["cluster-signing-key-file"])
		}
		o.sharedCA = o.sharedCA || signs || sharesCA(o.CACert, files[p.Flags["client-ca-file"]])
	}
	return nil
}

// ClientTLS is the configuration of a client with a certificate that the host has. It is nil for a
// member without TLS.
func (o *Old) ClientTLS() (*tls.Config, error) {
	switch {
	case len(o.serverCert) == 0:
		return nil, nil
	case len(o.CACert) == 0:
		return &tls.Config{RootCAs: poolOf(o.serverCert), MinVersion: tls.VersionTLS12}, nil
	case len(o.client.Cert) == 0:
		return nil, errNoClient
	}
	return etcdclient.TLS(joinPEM(o.CACert, o.serverCert), o.client)
}

// errNoClient is returned for a host on which nothing identifies a client.
var errNoClient = errors.New("there is no client certificate on the host that etcd accepts")

func (o *Old) on(flag string) bool { return etcdconfig.Flags(o.Flags).On(flag) }

// localURL returns where the host reaches its member. The advertised URL may be that of a load balancer.
func (o *Old) localURL(listenFlag string) string {
	listening, cert := o.URLs(listenFlag), firstCertificate(o.serverCert)
	if slices.Contains(listening, o.ClientURL()) {
		listening = slices.Insert(listening, 0, o.ClientURL())
	}
	for _, u := range listening {
		u = strings.NewReplacer("//0.0.0.0:", "//127.0.0.1:", "//[::]:", "//127.0.0.1:").Replace(u)
		if cert == nil && strings.HasPrefix(u, "http:") || cert != nil && strings.HasPrefix(u, "https:") && cert.VerifyHostname(hostIn(u)) == nil {
			return u
		}
	}
	return o.ClientURL()
}

// httpURL is localURL for requests without gRPC.
func (o *Old) httpURL() string {
	if o.Flags["listen-client-http-urls"] != "" {
		return o.localURL("listen-client-http-urls")
	}
	return o.localURL("listen-client-urls")
}

// oldOf is what a host remembers of its old etcd, enough to start it again and to ask it.
func oldOf(o *Old) actual.Adoption {
	a := actual.Adoption{
		Installer: string(o.Installer), Member: o.Flags["name"], Unit: o.Unit, Program: o.Program,
		DataDir: o.DataDir(), WALDir: o.Flags["wal-dir"], Owner: o.Owner,
		ClientURL: o.localURL("listen-client-urls"), PeerURL: o.PeerURL(), NoCertUsers: len(o.CACert) == 0 || !o.on("client-cert-auth"),
	}
	if len(o.serverCert) > 0 {
		a.CA, a.Cert, a.ClientNames = o.CA(), o.Flags["cert-file"], o.Flags["client-cert-allowed-hostname"]
		a.ClientCert, a.ClientKey = o.clientFiles.Cert, o.clientFiles.Key
	}
	if sums, err := actual.Fingerprints(o.CACert); err == nil && o.sharedCA {
		a.SharedCA = sums[0]
	}
	if o.Unit == "" {
		a.Manifest, a.Kept = o.Source, keptManifest
	}
	return a
}
