package collector

import (
	"context"
	"strings"

	"muster/pki/pemfile"
	"muster/provision/internal/host/query"
	"muster/provision/remote"
)

// KubeletCertificate has the name of the node, whatever the flags of the kubelet are.
const KubeletCertificate = "/var/lib/kubelet/pki/kubelet-client-current.pem"

const kubeletScript = `section state; answers 3,4 systemctl is-active kubelet
section boot; must cat /proc/sys/kernel/random/boot_id
print_file "$1"`

// Kubelet is that of a machine.
type Kubelet struct {
	// Node is its name in Kubernetes; empty without KubeletCertificate.
	Node   string
	Active bool
	BootID string
}

// ReadKubelet needs root.
func ReadKubelet(ctx context.Context, host *remote.Host) (k Kubelet, err error) {
	ctx, cancel := within(ctx, host.Limit(componentsLimit))
	defer cancel()
	sections, err := query.All(ctx, host, remote.Command{
		Label: "look at the kubelet", Functions: printFile, Script: kubeletScript, Args: []string{KubeletCertificate},
	})
	if cert := pemfile.Leaf([]byte(sections.Get("certificates").Output)); cert != nil {
		k.Node = strings.TrimPrefix(cert.Subject.CommonName, "system:node:")
	}
	k.Active, k.BootID = sections.Get("state").Text() == "active", sections.Get("boot").Text()
	return k, err
}
