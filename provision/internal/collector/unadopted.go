package collector

import (
	"slices"
	"strings"

	"muster/provision/internal/host/actual"
)

// runsOtherEtcd reports whether an etcd that muster did not install has the place of the member.
func runsOtherEtcd(h *Host) bool {
	if manifest, exists := h.Facts.Files[h.unit().Manifest]; exists {
		return manifest.Text != "" && !strings.Contains(manifest.Text, "muster.local/")
	}
	return !h.Facts.Unit.Running() && slices.ContainsFunc(h.Facts.Sockets, func(s actual.Socket) bool {
		return int(s.Address.Port()) == h.ClientPort && strings.HasPrefix(s.Process, `("etcd"`)
	})
}
