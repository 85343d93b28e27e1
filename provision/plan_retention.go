package provision

import (
	"context"
	"fmt"
	"regexp"
	"slices"

	"muster/provision/archive"
	"muster/provision/base/plural"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/engine"
)

// retentionFlag is a flag of musterd, or of the sender of an etcd.
var retentionFlag = regexp.MustCompile(`--(?:backup-)?(keep(?:-daily|-monthly)?)[= ](\w+)`)

// changesRetention reports whether a host runs with another retention than the inventory has.
func changesRetention(h *engine.Host) bool {
	flagsIn := func(text string) (flags []string) {
		for _, m := range retentionFlag.FindAllStringSubmatch(text, -1) {
			flags = append(flags, m[1]+"="+m[2])
		}
		return flags
	}
	var installed, wanted []string
	for _, path := range []string{h.Unit().Path, h.Want.Paths.SendUnit()} {
		installed = append(installed, flagsIn(h.Facts.Files[path].Text)...)
		for _, f := range h.Want.Files {
			if f.Path == path {
				wanted = append(wanted, flagsIn(string(f.Content))...)
			}
		}
	}
	return len(installed) > 0 && len(wanted) > 0 && !slices.Equal(installed, wanted)
}

// reportRetention says what a new retention deletes. The number is no part of the plan, because it
// changes from hour to hour, and an approved plan must stay valid.
func reportRetention(ctx context.Context, s *converge.State, o Options) {
	if !slices.ContainsFunc(s.Hosts, changesRetention) {
		return
	}
	b, objects := s.Cluster.Backup, 0
	err := withArchiveOf(ctx, s.Cluster, o, ArchivePlace(s.Cluster), func(r archive.Reader) (err error) {
		objects, err = r.Expired(ctx, b.Reach.Duration(), b.KeepDaily, b.KeepMonthly)
		return err
	})
	switch {
	case err != nil:
		s.Report(engine.Warning, "plan", "", fmt.Sprintf("it is unknown how many objects in %s the new retention will delete: %v", b.To, err))
	case objects == 0:
		s.Report(engine.Note, "plan", "", "the new retention deletes no object in "+b.To+" now")
	default:
		text := fmt.Sprintf("the new retention will delete %s in %s after the next snapshot", plural.Of(objects, "object"), b.To)
		s.Report(engine.Warning, "plan", "", text)
	}
}
