package preflight

import (
	"cmp"
	"context"
	"errors"
	"path"
	"slices"
	"sync"

	"muster/provision/internal/collector"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/step/install"
	"muster/provision/onhost/pathprobe"
	"muster/provision/remote"
)

// machine is a host with its probe. Only the machine of a kube-apiserver has none.
type machine struct {
	*engine.Host
	prober collector.Prober
	// unusable is why its member cannot use the address of the inventory, and guess is the likely right one.
	unusable *Problem
	guess    string
	// failure is why the probe does not run.
	failure error
	echoes  bool
	warned  sync.Once
	// candidates are the other addresses that were tried.
	candidates []*candidate
}

func isClient(_ *engine.Host, b desired.Binary) bool { return b.Program == "musterctl" }

// copyScript runs the upload $1 with the checksum $2 as root, from a copy in $3 that has no name.
const copyScript = `exec 2>&1
copy=$(mktemp "$3/muster-probe.XXXXXX") || exit
cat "$1" >"$copy" && chmod 0700 "$copy" && exec 3<"$copy"
sum=$(checksum <"$copy")
rm -f "$copy"
[ "${sum%% *}" = "$2" ] || { echo "cannot copy musterctl to $3"; exit 1; }
exec /proc/self/fd/3 probe --paths`

// probeCommand uploads musterctl unless it is installed. The installation uses the same upload, and the
// end of the connection removes it.
func probeCommand(ctx context.Context, programs install.Programs, h *engine.Host) (remote.Command, error) {
	b := h.Want.Binaries[slices.IndexFunc(h.Want.Binaries, func(b desired.Binary) bool { return isClient(h, b) })]
	content, err := programs.For(ctx, h, b)
	if err != nil || h.Facts.Files[b.Path].SHA256 == content.SHA256() {
		return collector.ProbeCommand(b.Path), err
	}
	upload, err := h.Remote.Stage(ctx, b.Path, content, h.Progress(path.Base(b.Path)))
	c := collector.ProbeCommand(upload)
	if r := h.Facts.Restrictions; r.TempDir != "" || r.Fapolicyd.Enforces {
		c.Functions, c.Script = remote.ChecksumFunction, copyScript
		c.Args = append(c.Args, content.SHA256(), cmp.Or(r.TempDir, "/var/tmp"))
	} else {
		c.Script, c.AsLogin = `chmod 0700 "$1"; `+c.Script, true
	}
	return c, err
}

func (m *machine) standIn(ctx context.Context, addresses ...string) {
	if m.failure != nil {
		return
	}
	result, err := m.prober.Listen(ctx, m.Name, addresses...)
	m.failure, m.echoes = err, result.Outcome == pathprobe.Works && len(addresses) > 0
	if result.Error != "" {
		m.failure = errors.New(result.Error)
	}
}

func (m *machine) listenAddresses() (addresses []string) {
	for _, u := range append(m.ClientListenURLs(), m.PeerListenURL()) {
		addresses = append(addresses, addressOf(u))
	}
	return addresses
}

func (m *machine) warn(text string) { m.warned.Do(func() { m.Warn(text) }) }

func each[T any](all []T, do func(T)) {
	var wg sync.WaitGroup
	for _, one := range all {
		wg.Go(func() { do(one) })
	}
	wg.Wait()
}
