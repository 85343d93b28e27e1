package datasource

import (
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"path"
	"time"

	"muster/kvserver/report"
	"muster/provision/hint"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/inventory/calendar"
	"muster/provision/remote"
)

// snapshotScript runs the services $1 and $2 to their ends. It joins a run, but not the pause after a
// failed one. Only the first has to succeed.
//
//go:embed scripts/send.sh
var snapshotScript string

// VerifySending is VerifyBackup for an etcd. It tests a bucket from every host, and runs the scheduled
// snapshot of each host whose last one has not reached the location. Only one of them uploads.
func VerifySending(ctx context.Context, s *Run) error {
	if b := s.Cluster.Backup; !path.IsAbs(b.To) && b.MissingKeys() == nil {
		// This comes first, because each run of the service pushes an older snapshot off the host.
		// rclone can return an object as empty while several hosts write, so they take turns.
		for _, h := range s.Hosts {
			if err := probeWith(ctx, s, h, h.Want.Paths.Sender); err != nil {
				return engine.OnHost(h.Name, onHost(h, err))
			}
		}
	}
	for _, hosts := range [][]*engine.Host{s.Hosts[:1], s.Hosts[1:]} {
		if err := s.On(hosts, func(h *engine.Host) error { return onHost(h, send(ctx, s, h)) }); err != nil {
			return err
		}
	}
	return nil
}

func onHost(h *engine.Host, err error) error {
	if err == nil {
		return nil
	}
	return engine.Local(fmt.Errorf("%s: the member runs, but %w", h.Name, err))
}

func send(ctx context.Context, s *Run, h *engine.Host) error {
	service := h.Want.Paths.BackupService
	readLog := "read the reason with muster exec " + h.Name + " -- journalctl -u " + service + " -u " + h.Want.Paths.SendService
	var before report.Sent
	// The first run may be one that began under the former unit.
	for runs := 0; ; runs++ {
		read := collector.ReadSent(ctx, s.Cluster, collector.TargetHost(h), runs == 0)
		sent := read.OrZero()
		if runs == 0 && read.Present() {
			before = sent
		}
		switch isNew := read.Present() && !sent.Tried.Equal(before.Tried); {
		case ctx.Err() != nil:
			return ctx.Err()
		case isNew && sent.Error != "":
			return probeResult{Error: sent.Error, Hint: cmp.Or(sent.Hint, readLog)}.ofMember(s, h)
		case isNew:
			probeResult{Warning: sent.Warning}.warn(h)
			if sent.Own != "" {
				h.Changed("sent a snapshot to " + sent.To)
			}
			return nil
		case runs == 0 && read.Present() && sent.Error+sent.Unlisted == "" && isRecent(s, h, sent):
			return nil
		case runs > 1:
			cause := cmp.Or(read.Reason(), "the service has left no result")
			return hint.Add(fmt.Errorf("its snapshot was not sent to %s: %s", s.Cluster.Backup.To, cause), readLog)
		}
		run := remote.Command{Label: "save and send a snapshot", Script: snapshotScript, Args: []string{service, h.Want.Paths.SendService}}
		if _, err := h.Remote.Run(ctx, run); err != nil {
			return hint.Add(fmt.Errorf("its scheduled snapshot fails: %w", err), readLog)
		}
	}
}

// isRecent reports whether status would accept the result of a host.
func isRecent(s *Run, h *engine.Host, sent report.Sent) bool {
	view := s.Roster.Views[h.Name]
	newest, _ := diagnosis.SentOf(sent, fmt.Sprintf("%x", view.ClusterID), view.Revision)
	return !diagnosis.IsLate(newest, time.Now(), calendar.MaxGap(s.Cluster.Backup.Schedule))
}
