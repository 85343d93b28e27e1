package datasource

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/version"

	"muster/kvserver/report"
	"muster/provision/base/meter"
	"muster/provision/base/scratch"
	"muster/provision/internal/collector"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/phase"
	"muster/provision/remote"
	"muster/provision/snapshot"
)

// formerData is the data that a host had before a restore.
type formerData struct {
	Held
	report.Data
	// args make musterd salvage read it, and spare the disk of the new member.
	args []string
}

// SaveReplaced saves the state that a restore has replaced, from the most complete data of its stopped
// members. complete reports that it has every acknowledged write.
func (r *Reader) SaveReplaced(
	ctx context.Context, s *Run, begun actual.Restoring, place snapshot.Place,
) (_ *snapshot.Saved, complete bool, err error) {
	found, state := make([]formerData, len(s.Hosts)), collector.TargetOf(s.Run).Phase()
	err = s.On(s.Hosts, func(h *engine.Host) (err error) {
		found[slices.Index(s.Hosts, h)], err = r.inspectFirst(ctx, s, h, formerPlaces(h, state))
		return err
	})
	if errors.Is(err, remote.ErrConnectionLost) {
		return nil, false, err
	}
	copies := rankFormer(found, begun.Unsaved)
	if len(copies) == 0 {
		return nil, false, cmp.Or(err, errors.New("no host has data that can be read"))
	}
	return r.saveBest(ctx, s, copies, begun.Begun, place)
}

// saveBest saves the first of some copies that can be read, as the state at a time.
func (r *Reader) saveBest(
	ctx context.Context, s *Run, copies []formerData, at time.Time, place snapshot.Place,
) (saved *snapshot.Saved, complete bool, err error) {
	for _, c := range copies {
		if saved, err = r.saveFormer(ctx, s, c, at, place); !errors.Is(err, ErrUnreadable) {
			return saved, c.hasAllOf(copies), err
		}
	}
	return nil, false, err
}

// firstScript prints the first path that exists.
const firstScript = `for path in "$@"; do
	if [ -e "$path" ]; then printf %s "$path"; break; fi
done`

// formerPlaces returns where a host may have the data from before a restore.
func formerPlaces(h *engine.Host, restore phase.State) (places []string) {
	record, dir := h.Facts.Restoring, h.Want.Member.DataDir
	if back := phase.Back(record); record.Of(restore.Record.Snapshot) && back != "" {
		places = []string{back, path.Join(dir, path.Base(back))} // put_aside may have moved the data into the data directory
	}
	if restore.StageOf(h.Facts) == phase.Former && !restore.HasNoHistory(h.Facts) {
		places = append(places, dir)
	}
	return places
}

// inspectFirst reads the first of some directories that exists.
func (r *Reader) inspectFirst(ctx context.Context, s *Run, h *engine.Host, places []string) (formerData, error) {
	result, err := h.Remote.Run(ctx, remote.Command{Label: "look for the old data", Script: firstScript, Args: places})
	if err != nil || result.Stdout == "" {
		return formerData{}, err
	}
	if _, err := r.Program(ctx, s, h); err != nil {
		return formerData{}, err
	}
	args := []string{fmt.Sprint("--keep-free=", sparedBytes(h)), result.Stdout}
	data, err := r.salvage(ctx, h, args...)
	if err != nil {
		return formerData{}, err
	}
	return formerData{Held: Held{h, result.Stdout}, Data: *data, args: args}, nil
}

// rankFormer returns the copies with the history of a host, the most complete first.
func rankFormer(found []formerData, host string) []formerData {
	found = slices.DeleteFunc(found, func(c formerData) bool { return c.Host == nil })
	if len(found) == 0 {
		return nil
	}
	slices.SortStableFunc(found, func(a, b formerData) int {
		wrongLast := min(len(a.WrongData), 1) - min(len(b.WrongData), 1)
		return cmp.Or(wrongLast, b.compare(a))
	})
	own := found[max(0, slices.IndexFunc(found, func(c formerData) bool { return c.Host.Name == host }))]
	return slices.DeleteFunc(found, func(c formerData) bool {
		relation, _ := report.Compare(report.At(c.Cluster, c.Lineage), report.At(own.Cluster, own.Lineage))
		return relation == report.Forked || relation == report.Unrelated
	})
}

func (c formerData) compare(other formerData) int {
	return cmp.Or(cmp.Compare(c.Term, other.Term), cmp.Compare(c.Index, other.Index))
}

// hasAllOf reports whether every quorum has a member whose log goes no further than this one.
func (c formerData) hasAllOf(copies []formerData) bool {
	covered := 0
	for _, other := range copies {
		if other.Votes && !other.LogLost && c.compare(other) >= 0 {
			covered++
		}
	}
	return c.Voters > 0 && 2*covered >= c.Voters
}

func (r *Reader) saveFormer(
	ctx context.Context, s *Run, c formerData, at time.Time, place snapshot.Place,
) (*snapshot.Saved, error) {
	origin := snapshot.Origin{Cluster: s.Cluster.Name, ClusterID: c.Cluster, Member: c.Host.Name, MemberID: c.Member, ServerVersion: version.Version}
	if err := makeBackupDir(place.Dir); err != nil {
		return nil, err
	}
	if c.Server == "etcd" {
		etcd, err := r.etcd(ctx, s, c.Host)
		if err != nil {
			return nil, err
		}
		c.args = slices.Insert(c.args, 0, "--etcd", etcd)
	}
	saved, err := place.Receive(ctx, origin, at, func(w io.Writer) error { return r.stream(ctx, c, place.Dir, w) })
	if err == nil || ctx.Err() != nil {
		return saved, err
	}
	// A file on the host also works with an older musterd and after a long replay of the log, and a failure names its cause.
	s.Log.Debug("cannot stream the replaced state", "error", err)
	c.Host.Note("the replaced state cannot be streamed, so it is saved in a file on this host first")
	_, file := Temporary(c.Host)
	if _, err := r.salvage(ctx, c.Host, append(slices.Clone(c.args), file)...); err != nil {
		return nil, err
	}
	return place.Receive(ctx, origin, at, func(w io.Writer) error { return Held{c.Host, file}.download(ctx, place.Dir, w) })
}

// stream copies the snapshot of a data directory while the host produces it. The writer writes into dir.
func (r *Reader) stream(ctx context.Context, data formerData, dir string, to io.Writer) error {
	command := append([]string{r.program(data.Host), "salvage", "--stream"}, data.args...)
	return data.Host.Remote.ReadOutput(ctx, "read the data of the member", command, func(output io.Reader) error {
		var size int64
		content := bufio.NewReader(output)
		if _, err := fmt.Fscanln(content, &size); err != nil {
			return fmt.Errorf("read the size of the snapshot: %w", err)
		}
		if err := scratch.CheckSpace(dir, size); err != nil {
			return err
		}
		_, err := io.Copy(io.MultiWriter(to, &meter.Counter{Total: size, Tell: data.Host.Progress("snapshot")}), content)
		return err
	})
}
