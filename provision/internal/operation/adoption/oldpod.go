package adoption

import (
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strings"

	"muster/pki"
	"muster/provision/hint"
	"muster/provision/internal/engine"
	"muster/provision/internal/etcd/etcdconfig"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/hostdata"
	"muster/provision/internal/step/oldetcd"
	"muster/provision/remote"
	"muster/templates/shellword"
)

// oldImageScript prints "present", "pulled", or "missing" and the error of the pull. It fails if the runtime does not answer.
//
//go:embed scripts/oldimage.sh
var oldImageScript string

// fetchOldImage refuses the return to a pod whose image cannot be had. The kubelet collects an image that no pod uses.
func fetchOldImage(ctx context.Context, h *engine.Host) error {
	kept := h.Facts.Adoption.Kept
	if kept == "" {
		return nil
	}
	texts, err := h.ReadSecret(ctx, "read the manifest of the old member", []string{kept})
	if err != nil {
		return err
	}
	pod, err := etcdconfig.OfManifest(string(texts[kept]))
	if err != nil || pod.Image == "" {
		return nil //nolint:nilerr // CheckReturn has looked for the file, and an interrupted run may have moved it back
	}
	result, err := h.Remote.Run(ctx, remote.Command{
		Label: "look for the image " + pod.Image, Functions: hostdata.ImageFunctions, Script: oldImageScript, Args: []string{pod.Image},
	})
	if err != nil {
		h.Warn("it is not known whether the node has the image of the old etcd: " + err.Error())
		return ctx.Err()
	}
	switch state, cause, _ := strings.Cut(strings.TrimSpace(result.Stdout), "\n"); state {
	case "pulled":
		h.Changed("pulled the image " + pod.Image)
	case "missing":
		err := fmt.Errorf("%s: the old member would not start: the node lacks the image %s, and cannot pull it: %s", h.Name, pod.Image, cause)
		return engine.Local(hint.Add(err, "no member was stopped; pull or import that image on the node, or name another one in "+kept))
	}
	return nil
}

// leaveToKubeadm is leave, after a warning if kubeadm could not renew the certificates of its etcd. muster has advised
// to remove the key of the CA, or has replaced the CA. Only the operator can decide to put such a key on a node.
func (a transfer) leaveToKubeadm(ctx context.Context, h *engine.Host) error {
	if old := h.Facts.Adoption; old.Installer == string(oldetcd.Kubeadm) {
		cert := cmp.Or(old.CA, desired.KubernetesCA)
		key := path.Join(path.Dir(cert), "ca.key")
		files, err := h.ReadSecret(ctx, "look for the CA key", []string{cert, key})
		if err != nil {
			return err
		}
		if _, err := pki.TemporaryClient(files[cert], files[key]); err != nil && len(files[cert]) > 0 {
			h.Warn(fmt.Sprintf("kubeadm cannot renew the certificates of etcd until %s has the key of the present CA; %s",
				key, a.keyRepair(h, files[cert], key)))
		}
	}
	return leave(ctx, h)
}

func (a transfer) keyRepair(h *engine.Host, ca []byte, place string) string {
	own := filepath.Join(a.Cluster.PKI.Dir, "ca.key")
	key, _ := os.ReadFile(own) // without it the operator has the key elsewhere
	if _, err := pki.TemporaryClient(ca, key); err != nil {
		return "put it there, not encrypted and with the mode 0600; muster keeps its own key in " + a.Cluster.PKI.Dir
	}
	write := shellword.Quote("umask 077 && cat >" + shellword.Quote(place))
	return fmt.Sprintf("run muster exec --stdin %s -- %s <%s", h.Name, write, shellword.Quote(own))
}
