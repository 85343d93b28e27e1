package doctor

import (
	"context"
	"sync"

	"muster/provision/internal/diagnosis"
	"muster/provision/internal/step/datasource"
)

// probeStore tests the store of the continuous backup from every host.
func (d *doctor) probeStore(ctx context.Context) {
	if datasource.BackupPlace(d.run.Cluster).URL == "" || d.run.Copy.BackupBelongsToOriginal() {
		return
	}
	tools := datasource.Reader{Unlocked: true}
	defer tools.TidyAll(ctx, d.run.Run)
	var wg sync.WaitGroup
	for _, h := range d.run.Hosts {
		// The test writes to the host, and would wait for a disk that hangs.
		if m, ok := d.measured.Hosts[h.Name]; ok && !m.Sync.Hangs && h.Remote.Privilege().Problem == "" {
			wg.Go(func() {
				if err := datasource.ProbeBackup(ctx, d.run.Observer.Sources(), &tools, h); err != nil {
					d.findError(diagnosis.BackupBroken, h.Name, "", err)
				}
			})
		}
	}
	wg.Wait()
}
