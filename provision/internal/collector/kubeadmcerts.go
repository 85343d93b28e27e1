package collector

import (
	"context"
	_ "embed"
	"encoding/base64"
	"path"
	"strings"
	"time"

	"muster/provision/internal/diagnosis"
	"muster/provision/internal/host/query"
	"muster/provision/remote"
)

// kubeadmUnit runs kubeadm for the script of muster kubeadm upgrade.
const kubeadmUnit = "muster-kubeadm.service"

// kubeadmCertsScript prints no key. It does not ask kubeadm, which needs a working API to know that etcd is external.
//
//go:embed scripts/kubeadmcerts.sh
var kubeadmCertsScript string

// KubeadmCertificate is a leaf that kubeadm renews, in a file of its own or in a kubeconfig.
type KubeadmCertificate struct {
	diagnosis.Certificate
	// Name is the argument for kubeadm certs renew.
	Name    string
	Changed time.Time
}

// KubeadmCertificates are those of one control-plane node.
type KubeadmCertificates struct {
	All []KubeadmCertificate
	// Now is the time of the node.
	Now time.Time
	// Upgrading reports that kubeadm is at work there.
	Upgrading bool
}

// ReadKubeadmCertificates needs root. It leaves out a kubeconfig that contains no certificate, as kubeadm does.
func ReadKubeadmCertificates(ctx context.Context, host *remote.Host, directory string) (found KubeadmCertificates, err error) {
	ctx, cancel := within(ctx, host.Limit(componentsLimit))
	defer cancel()
	sections, err := query.All(ctx, host, remote.Command{
		Label: "read the certificates of kubeadm", Functions: printFile, Script: kubeadmCertsScript, Args: []string{kubeadmUnit, directory},
	})
	found.Now, found.Upgrading = unixTime(sections.Get("now").Output), sections.Get("upgrade").Text() == "active"
	for _, s := range sections.Named("certificates", "embedded") {
		text := []byte(s.Output)
		if words := strings.Fields(s.Output); s.Name == "embedded" && len(words) > 1 {
			if decoded, invalid := base64.StdEncoding.DecodeString(strings.Trim(words[1], `"'`)); invalid == nil {
				text = decoded // kubeadm could not renew an invalid one either
			}
		}
		if cert := certificateIn(s.Subject, text); cert.File != "" {
			name := strings.TrimSuffix(path.Base(s.Subject), ".crt")
			found.All = append(found.All, KubeadmCertificate{cert, name, unixTime(sections.About(s.Subject).Get("changed").Output)})
		}
	}
	return found, err
}
