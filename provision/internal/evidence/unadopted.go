package evidence

import (
	"slices"
	"strings"

	"muster/provision/observed"
)

// runsOtherEtcd reports whether an etcd that muster did not install has the place of the member.
func runsOtherEtcd(h *Host) bool {
	if manifest, exists := h.Facts.Files[h.unit().Manifest]; exists {
		return manifest.Text != "" && !strings.Contains(manifest.Text, "muster.local/")
	}
	return !h.Facts.Unit.Running() && slices.ContainsFunc(h.Facts.Sockets, func(s observed.Socket) bool {
		return int(s.Address.Port()) == h.ClientPort && strings.HasPrefix(s.Process, `("etcd"`)
	})
}
