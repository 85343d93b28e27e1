package doctor

import (
	"context"
	"strings"
	"sync"

	"muster/provision/engine"
	"muster/provision/hint"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/sources"
)

// probeStore tests the store of the continuous backup from every host.
func (d *doctor) probeStore(ctx context.Context) {
	if sources.BackupPlace(d.run.Cluster).URL == "" || d.run.SparesPlace() {
		return
	}
	tools := sources.Reader{Unlocked: true}
	defer tools.TidyAll(ctx, d.run.Run)
	var wg sync.WaitGroup
	var writers []*engine.Host
	for _, h := range d.run.Hosts {
		// The test writes to the host, and would wait for a disk that hangs.
		if m, ok := d.measured.Hosts[h.Name]; ok && !m.Sync.Hangs && h.Remote.Privilege().Problem == "" {
			if h.Facts.Unit.Running() && strings.Contains(h.Facts.Files[h.Unit().Path].Text, d.run.Cluster.Backup.To) {
				writers = append(writers, h)
			}
			wg.Go(func() {
				if err := sources.ProbeBackup(ctx, d.run, &tools, h); err != nil {
					d.findError(diagnosis.BackupBroken, h.Name, "", err)
				}
			})
		}
	}
	wg.Wait()
	if err := sources.CheckShared(ctx, d.run, writers); err != nil {
		d.warn(diagnosis.BackupNotShared, diagnosis.Cluster, err.Error(), hint.Of(err))
	}
}
