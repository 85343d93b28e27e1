package restore

import (
	"context"
	"fmt"
	"path"
	"strings"
	"time"

	"github.com/coreos/go-semver/semver"

	"muster/provision/base/scratch"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/hostdata"
	"muster/provision/internal/step/datasource"
	"muster/provision/internal/step/install"
	"muster/provision/inventory/serverflag"
	"muster/provision/remote"
)

// unpackScript makes a data directory of etcd's from a snapshot, with etcd's own
// tool, beside the one that is in use. For an etcd that is older than the snapshot
// it is made fit.
const unpackScript = `set -eu
tool=$1 snapshot=$2 new=$3 owner=$4 older=$5
shift 5
rm -rf "$new"
"$tool" utl snapshot restore "$snapshot" --data-dir "$new" "$@" 2>&1
[ -z "$older" ] || "$tool" storage "$new" "$older" 2>&1
chown -R "$owner" "$new"
sync "$new"
`

// defragScript removes the free pages of the snapshot from it, which etcd counts for its quota.
const defragScript = `set -eu
"$1" utl defrag --data-dir "$2" 2>&1
chown -R "$3" "$2"
sync "$2/member/snap"
`

// fillScript puts it in place. What a start in between has created is no
// member's of this cluster; it is kept all the same.
var fillScript = hostdata.MoveFunctions + `dir=$1 new=$2 owner=$3 found=$4
if [ -e "$dir/member" ]; then put_aside "$dir" "$found"; fi
mkdir -p "$dir"
chown "$owner" "$dir"
chmod 0700 "$dir"
mv -fT "$new/member" "$dir/member"
rm -rf "$new"
sync "$dir"
`

// newerStorage is the first version of etcd that reads the storage of every
// snapshot.
var newerStorage = semver.Version{Major: 3, Minor: 7}

// OlderEtcd says which version of etcd the data has to be made fit for, when the
// server is of that version, which may be unknown; empty for none.
func OlderEtcd(server string) (string, error) {
	if server == "" {
		return "", nil
	}
	v, err := semver.NewVersion(server)
	if err != nil || !v.LessThan(newerStorage) {
		return "", err
	}
	return server, nil
}

// Unpack makes a directory with the data of a member of etcd's, fit for that older
// version of etcd, or as the snapshot has it.
func (s *Builder) Unpack(ctx context.Context, h *engine.Host, dir, owner, member, initialCluster, older string) error {
	_, peerURL, _ := strings.Cut(","+initialCluster, ","+member+"=")
	peerURL, _, _ = strings.Cut(peerURL, ",")
	return h.ChangeByScript(ctx, "unpacked the snapshot to "+dir, remote.Command{
		Label: "unpack the snapshot", Script: unpackScript,
		Args: []string{
			install.ProgramPath(h, install.ClientProgram), Placed(h), dir, owner, older,
			"--name", member, "--initial-advertise-peer-urls", peerURL,
			"--initial-cluster", initialCluster,
			"--initial-cluster-token", s.Cluster.Token + "-" + s.snapshot.Contents.SHA256[:12],
		},
	})
}

// etcd unpacks the snapshot with etcd's own tool. The cluster gets a token of its own, and so another ID
// than the one that was there.
type etcd struct {
	*Builder
	version string
}

func (s *etcd) build(ctx context.Context, h *engine.Host) error {
	older, err := OlderEtcd(s.version)
	if err != nil {
		return fmt.Errorf("%s: read the version of the server: %w", h.Name, err)
	}
	err = s.Unpack(ctx, h, datasource.BuiltDir(h), ownerOf(h), h.Name, desired.Founding(s.Cluster).InitialCluster, older)
	if err == nil && !scratch.FitsQuota(s.snapshot.Contents.Size, serverflag.Quota(h.Server.Flags)) {
		err = h.ChangeByScript(ctx, "defragmented "+datasource.BuiltDir(h), remote.Command{
			Label: "defragment the new database", Script: defragScript,
			Args: []string{install.ProgramPath(h, install.ClientProgram), datasource.BuiltDir(h), ownerOf(h)},
		})
	}
	return err
}

func (s *etcd) switchOver(ctx context.Context, h *engine.Host, retire func() error) error {
	if err := retire(); err != nil {
		return err
	}
	dir := h.Want.Member.DataDir
	found := dir + AsideMark + time.Now().UTC().Format(AsideTime)
	// etcd's data does not show whether its member has run. So a reboot must not start it before the point of no return.
	commands := []remote.Command{
		hostdata.CloseGuard(dir, h.Want.Paths.Guard),
		{Label: "put the snapshot in place", Script: fillScript, Args: []string{dir, datasource.BuiltDir(h), ownerOf(h), found}},
	}
	return h.Change(ctx, "created "+path.Join(dir, "member")+" from the snapshot", func(ctx context.Context) error {
		_, err := h.Remote.RunAll(ctx, commands)
		return err
	})
}
