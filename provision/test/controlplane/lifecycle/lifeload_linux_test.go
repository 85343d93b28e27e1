package lifecycle

import (
	"context"
	"errors"
	"time"

	"muster/kvserver/test/support/writer"
)

const writeInterval = 600 * time.Millisecond

// startWriter writes through the first and the last kube-apiserver, each on its own, so that one that hangs does not hide the other.
func (l *life) startWriter(resource writer.Resource) {
	through := func(end int) writer.Put {
		return func(ctx context.Context, name, value string) error {
			all := l.plane.machines()
			if len(all) == 0 {
				return errors.New("no kube-apiserver runs")
			}
			m := all[end*(len(all)-1)]
			err := resource.Through(apiOf(m))(ctx, name, value)
			if err != nil {
				l.logf("a write through %s has failed: %.160v", m.Name, err)
			}
			return err
		}
	}
	l.writers[resource] = writer.Start(l.t, writeInterval, through(0), through(1))
}

// longestOutage is the longest time in this step in which some cluster has acknowledged no write.
func (l *life) longestOutage() time.Duration {
	for _, w := range l.writers {
		l.outage = max(l.outage, w.TakeOutage().Length)
	}
	return l.outage
}
