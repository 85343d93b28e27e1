package replica

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"google.golang.org/grpc"

	"muster/kvserver/disk"
	"muster/kvserver/internal/network/peerport"
	"muster/kvserver/internal/replica/internal/raftlog"
	"muster/kvserver/internal/replica/internal/snapshotstore"
	"muster/kvserver/internal/replica/internal/transport"
	"muster/kvserver/internal/store/machine"
)

// local is the state of this member that its parts share.
type local struct {
	config   Config
	identity Identity
	marking  sync.Mutex // held while the identity is changed
	logger   *slog.Logger

	disk       *disk.Watch // is config.disk
	machine    *machine.Machine
	log        *raftlog.Log
	snapshots  *snapshotstore.Store
	port       *peerport.Port
	transport  *transport.Transport
	peers      *peers
	leadership *leadership
	detector   *transport.FailureDetector
	progress   *progress
	waiters    *waiters

	failed chan error
	ctx    context.Context
	stop   context.CancelFunc
	tasks  sync.WaitGroup

	// writes ends with the error of the first failed write.
	writes    context.Context
	endWrites context.CancelCauseFunc
}

// Member is this member's id.
func (l *local) Member() uint64 { return uint64(l.identity.Member) }

// Cluster is the cluster's id.
func (l *local) Cluster() uint64 { return uint64(l.identity.Cluster) }

// updateIdentity changes the identity that is stored in the data directory.
func (l *local) updateIdentity(change func(*Identity)) {
	l.marking.Lock()
	defer l.marking.Unlock()
	change(&l.identity)
	if err := l.identity.save(l.config.disk, l.config.Dir); err != nil {
		l.fail(err)
	}
}

func (l *local) fail(err error) {
	err = disk.Explain(l.disk, l.config.Dir, err)
	select {
	case l.failed <- err:
	default:
	}
	l.stop()
}

// stalled reports whether the disk has not responded for so long that this member
// must give up leadership. A write to the store may take longer than one to the log:
// no request waits for it while there is memory left.
func (l *local) stalled() bool {
	now := time.Now()
	return l.log.Stalled(now) > l.config.ElectionTimeout || l.disk.Stalled(now) > storeStall*l.config.ElectionTimeout
}

// diskPending returns the age of the oldest unfinished disk operation.
func (l *local) diskPending(now time.Time) time.Duration {
	return max(l.log.Stalled(now), l.disk.Stalled(now))
}

// storeStall is how many election timeouts a write to the store may take.
const storeStall = 5

// diskFailed reports whether a write has failed. Whatever waits for the disk after
// that may wait forever.
func (l *local) diskFailed() bool {
	return l.disk.Failed() || l.log != nil && l.log.Failed()
}

// do runs a task until it returns, which it has to when the member stops.
func (l *local) do(task func(context.Context)) {
	l.tasks.Go(func() {
		task(l.ctx)
	})
}

func (l *local) serve(server *grpc.Server, protocol peerport.Protocol) {
	go func() {
		if err := server.Serve(l.port.Listener(protocol)); err != nil && l.ctx.Err() == nil {
			l.fail(fmt.Errorf("serve %s: %w", protocol, err))
		}
	}()
}

// failWrite is fail for a write to the disk.
func (l *local) failWrite(err error) {
	l.endWrites(err)
	l.fail(err)
}

// unlessWriteFails runs a step of stopping. After a failed write the step may wait for the disk
// forever; it is then left to the end of the process, and the error is errDiskFailed.
func (l *local) unlessWriteFails(step func() error) error {
	var err error
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		err = step()
	}()
	select {
	case <-ended:
		if l.writes.Err() == nil {
			return err
		}
	case <-l.writes.Done():
		select {
		case <-ended:
		case <-time.After(unwindTimeout):
		}
	}
	return disk.Explain(l.disk, l.config.Dir, fmt.Errorf("%w: %w", errDiskFailed, context.Cause(l.writes)))
}

// close releases what has been opened; raft must have stopped.
func (l *local) close() error {
	var errs []error
	if l.peers != nil {
		errs = append(errs, l.peers.close())
	}
	if l.transport != nil {
		errs = append(errs, l.transport.Shut())
	}
	if l.port != nil {
		errs = append(errs, l.port.Close())
	}
	if l.snapshots != nil {
		errs = append(errs, l.snapshots.Close())
	}
	if l.log != nil {
		errs = append(errs, l.log.Close())
	}
	if l.machine != nil {
		errs = append(errs, l.machine.Close())
	}
	return errors.Join(errs...)
}
