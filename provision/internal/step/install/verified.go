package install

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"muster/kvserver/report"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/hostdata"
	"muster/provision/plan"
	"muster/provision/remote"
)

// Guard creates the start guard of a member that has run without one.
func Guard(ctx context.Context, h *engine.Host) error {
	if len(h.Take(plan.SetGuard)) == 0 {
		return nil
	}
	return h.Change(ctx, guardSentence(h), func(ctx context.Context) error {
		return setGuard(ctx, h)
	})
}

func guardSentence(h *engine.Host) string {
	return "created " + h.Want.Paths.Guard + ", which keeps the member from starting without its data"
}

func setGuard(ctx context.Context, h *engine.Host) error {
	_, err := h.Remote.Run(ctx, hostdata.SetGuard(h.Want.Member.DataDir, h.Want.Paths.Guard))
	return err
}

// Verified records the IDs of a member that was verified, and creates its start guard. It also
// records the release of muster and the disk of the data, which by themselves are not a change.
func Verified(ctx context.Context, h *engine.Host, clusterID, memberID string) error {
	have := h.Facts.Record
	want := have
	want.ClusterID, want.MemberID = clusterID, memberID
	isNew := want != have
	if have.ClusterID == "" {
		want.Joined = time.Now().UTC()
	}
	want.Release = report.Release()
	if h.Facts.DataMount != "" && !h.Facts.DataUnmounted {
		want.DataMount = h.Facts.DataMount
	}
	if !isNew {
		return writeRecord(ctx, h, want)
	}
	sentences := []string{"recorded the cluster and member ID in " + h.Want.Paths.Record}
	guards := have.ClusterID == "" || have.MemberID == ""
	if guards {
		sentences = append(sentences, guardSentence(h))
	}
	return h.ChangeTogether(ctx, sentences, func(ctx context.Context) error {
		// The guard comes second: a plan adds one that is missing.
		if err := writeRecord(ctx, h, want); err != nil || !guards {
			return err
		}
		return setGuard(ctx, h)
	})
}

func writeRecord(ctx context.Context, h *engine.Host, want actual.Record) error {
	if want == h.Facts.Record {
		return nil
	}
	line, err := json.Marshal(want)
	if err != nil {
		return fmt.Errorf("%s: write the record: %w", h.Name, err)
	}
	if err := h.Remote.WriteFile(ctx, remote.File{Path: h.Want.Paths.Record, Mode: 0o644, Owner: "root", Group: "root"}, append(line, '\n')); err != nil {
		return err
	}
	h.MarkRecord(want)
	return nil
}
