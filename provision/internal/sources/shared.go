package sources

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"path"
	"slices"
	"strings"

	"muster/provision/converge"
	"muster/provision/engine"
	"muster/provision/hint"
	"muster/provision/remote"
)

// asOwner repeats a command as the user $1, because a file server may give root no rights.
const asOwner = `user=$1
as_owner() { "$@" 2>/dev/null || runuser -u "$user" -- "$@"; }
`

// CheckShared returns an error unless all hosts see what the first one writes into the directory of
// the continuous backup. Each leader would otherwise write a part of the backup to its own disk.
func CheckShared(ctx context.Context, s *converge.State, hosts []*engine.Host) error {
	dir := s.Cluster.Backup.To
	if !path.IsAbs(dir) || len(hosts) < 2 {
		return nil
	}
	marker := path.Join(dir, ".shared-"+rand.Text()) // the backup ignores hidden directories
	run := func(ctx context.Context, h *engine.Host, script string) (string, error) {
		ctx, cancel := context.WithTimeout(ctx, h.Remote.Limit(patience))
		defer cancel()
		result, err := h.Remote.Run(ctx, remote.Command{Label: "test whether " + dir + " is shared", Script: asOwner + script, Args: []string{h.Want.Account.User, marker}})
		return result.Stdout, err
	}
	_, err := run(ctx, hosts[0], `as_owner mkdir -- "$2"`)
	apart := make([]string, len(hosts))
	if err == nil {
		err = s.On(hosts[1:], func(h *engine.Host) error {
			out, err := run(ctx, h, `as_owner stat -c %Y -- "$2" || true`)
			if out == "" {
				apart[slices.Index(hosts, h)] = h.Name
			}
			return err
		})
		_, left := run(context.WithoutCancel(ctx), hosts[0], `as_owner rmdir -- "$2"`)
		err = cmp.Or(err, left)
	}
	if err != nil {
		return hint.Add(fmt.Errorf("it is not known whether the hosts share %s: %w", dir, err), "check that directory on the hosts")
	}
	if apart = slices.DeleteFunc(apart, func(name string) bool { return name == "" }); len(apart) == 0 {
		return nil
	}
	return hint.Add(fmt.Errorf("the hosts do not share %s: what %s writes there is missing on %s, so the continuous backup is lost with one host", dir, hosts[0].Name, strings.Join(apart, ", ")),
		"mount one network file system there on all hosts, or set backup.to to s3://BUCKET/PREFIX")
}
