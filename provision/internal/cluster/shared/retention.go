package shared

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/xhit/go-str2duration/v2"

	"muster/provision/archive"
	"muster/provision/base/plural"
	"muster/provision/internal/catalog"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/step/datasource"
)

// retentionFlag is a flag of musterd, or of the sender of an etcd.
var retentionFlag = regexp.MustCompile(`--(?:backup-)?(keep(?:-daily|-monthly)?)[= ](\w+)`)

// retentionIn returns the values of those flags, as counts or nanoseconds.
func retentionIn(units ...string) map[string]int64 {
	values := map[string]int64{}
	for _, m := range retentionFlag.FindAllStringSubmatch(strings.Join(units, "\n"), -1) {
		if length, err := str2duration.ParseDuration(m[2]); err == nil {
			values[m[1]] = int64(length)
		} else {
			values[m[1]], _ = strconv.ParseInt(m[2], 10, 64) // muster has written it
		}
	}
	return values
}

// retentionOf returns what some units of a host keep, and what the inventory has for them.
func retentionOf(h *engine.Host, paths ...string) (installed, wanted map[string]int64) {
	files := h.Want.Files
	if h.Want.Backup != nil {
		files = slices.Concat(files, h.Want.Backup.Files)
	}
	var have, want []string
	for _, path := range paths {
		have = append(have, h.Facts.Files[path].Text)
		if i := slices.IndexFunc(files, func(f desired.File) bool { return f.Path == path }); i >= 0 {
			want = append(want, string(files[i].Content))
		}
	}
	return retentionIn(have...), retentionIn(want...)
}

// shortensRetention reports whether a host keeps more in the backup location than the inventory does.
func shortensRetention(h *engine.Host) bool {
	installed, wanted := retentionOf(h, h.Unit().Path, h.Want.Paths.SendUnit())
	for flag, value := range installed {
		if len(wanted) > 0 && wanted[flag] < value {
			return true
		}
	}
	return false
}

// ForeseeRetention finds the backups that a shorter retention deletes, as after a commit was reverted.
func ForeseeRetention(ctx context.Context, s *converge.State, o Guards) error {
	if err := s.Risks.Foresee(judgeScheduled(ctx, s)...); err != nil || !slices.ContainsFunc(s.Hosts, shortensRetention) {
		return err
	}
	b, objects := s.Cluster.Backup, 0
	err := o.WithBackup(ctx, func(r archive.Reader) (err error) {
		objects, err = r.Expired(ctx, b.Reach.Duration(), b.KeepDaily, b.KeepMonthly)
		return datasource.Unlisted(err)
	})
	cause := fmt.Sprintf("the new retention will delete %s in %s after the next snapshot", plural.Of(objects, "object"), b.To)
	switch {
	case err != nil:
		cause = fmt.Sprintf("it is unknown how many objects in %s the new retention will delete: %v", b.To, err)
	case objects == 0:
		s.Report(engine.Note, "plan", "", "the new retention deletes no object in "+b.To+" now")
		return nil
	}
	return s.Risks.Foresee(converge.Risk(diagnosis.BackupsDeleted, cause))
}

// judgeScheduled does the same for backup.keep.
func judgeScheduled(ctx context.Context, s *converge.State) (judged []error) {
	for _, h := range s.Hosts {
		installed, wanted := retentionOf(h, h.Want.Paths.BackupUnits()[0])
		keep := int(wanted["keep"])
		if keep == 0 || int64(keep) >= installed["keep"] {
			continue
		}
		listed := collector.ReadSnapshots(ctx, s.Cluster, collector.TargetHost(h))
		own := slices.DeleteFunc(listed.OrZero(), func(e catalog.Entry) bool { return e.Automatic || e.Manifest.Member != h.Name })
		cause := fmt.Sprintf("the new retention will delete %d of the %d scheduled snapshots on %s", len(own)-keep, len(own), h.Name)
		if listed.Failed() {
			cause = fmt.Sprintf("it is unknown how many scheduled snapshots on %s the new retention will delete: %s", h.Name, listed.Reason())
		} else if len(own) <= keep {
			continue
		}
		judged = append(judged, converge.Risk(diagnosis.BackupsDeleted, cause))
	}
	return judged
}
