package replica

import (
	"context"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"muster/kvserver/disk"
	"muster/kvserver/internal/base/periodic"
	"muster/kvserver/internal/replica/peerpb"
)

// spaceInterval is how often the free space is looked at.
const spaceInterval = 200 * time.Millisecond

// space raises the alarm NOSPACE, which refuses every put, before full disks stop
// the cluster. A member with a full disk stops, and the others continue: the alarm
// is for the case that the members with free space are no quorum.
type space struct {
	*Replica
	short atomic.Bool // of space, as seen last
}

// reserves returns one reserve for each file system that the member may write to.
func (s *space) reserves() []disk.Reserve {
	const name = "reserve"
	files := s.disk.Unwrap()
	reserves := []disk.Reserve{{Files: files, Path: filepath.Join(s.config.Dir, name)}}
	logDir := filepath.Join(s.config.Dir, "log")
	if _, err := os.Readlink(logDir); err == nil {
		reserves = append(reserves, disk.Reserve{Files: files, Path: filepath.Join(logDir, name)})
	}
	return reserves
}

// look reports whether a disk is almost full, after it has released the reserve
// there. A disk whose free space cannot be read does not count as full.
func (s *space) look() bool {
	short := false
	for _, reserve := range s.reserves() {
		full, err := reserve.Short()
		if err == nil && !full && s.short.Load() {
			full, err = reserve.Tight()
		}
		if err != nil {
			s.logger.Debug("cannot read the free disk space", "error", err)
		}
		if full && !s.short.Load() {
			s.logger.Warn("a disk is almost full", "disk", reserve.String(), "hint", "free disk space before the member has to stop")
		}
		short = short || full
	}
	s.short.Store(short)
	return short
}

// watch works until ctx ends.
func (s *space) watch(ctx context.Context) {
	for range periodic.Every(ctx.Done(), s.config.Platform.Interval(spaceInterval)) {
		if s.look() {
			s.warn(ctx)
			continue
		}
		for _, reserve := range s.reserves() {
			if err := reserve.Keep(); err != nil {
				s.logger.Debug("cannot reserve disk space", "error", err)
			}
		}
	}
}

// warn raises the alarm if it is needed. If the alarm is disarmed while the disks
// are still full, it is raised again.
func (s *space) warn(ctx context.Context) {
	if len(s.alarmed()) > 0 || s.othersHaveRoom(ctx) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 5*s.config.ElectionTimeout)
	defer cancel()
	_, err := s.Propose(ctx, noSpaceRequest(pb.AlarmRequest_ACTIVATE, s.Member()))
	if err == nil {
		s.logger.Error("raised alarm NOSPACE: the disks of too many members are almost full", "hint", "free disk space; without --auto-disarm-nospace, then run etcdctl alarm disarm")
	}
}

// othersHaveRoom reports whether the cluster can continue without this member.
func (s *space) othersHaveRoom(ctx context.Context) bool {
	room, voters, err := s.askVoters(ctx)
	delete(room, s.Member())
	return err != nil || countRoom(room) > voters/2
}

func countRoom(room map[uint64]bool) (count int) {
	for _, has := range room {
		if has {
			count++
		}
	}
	return count
}

// askVoters returns for each voter that answers whether its disks have room, and the number of all
// voters.
func (s *space) askVoters(ctx context.Context) (map[uint64]bool, int, error) {
	voters, err := s.voters()
	if err != nil {
		return nil, 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, s.config.ElectionTimeout)
	defer cancel()
	room := map[uint64]bool{}
	if _, votes := voters[s.Member()]; votes {
		room[s.Member()] = !s.short.Load()
	}
	var mu sync.Mutex
	var asking sync.WaitGroup
	for id, at := range voters {
		if id == s.Member() {
			continue
		}
		asking.Go(func() {
			client, err := s.peers.ready(ctx, id, at.PeerURLs)
			if err != nil {
				return
			}
			if answer, err := client.Term(ctx, &peerpb.TermRequest{}); err == nil {
				mu.Lock()
				defer mu.Unlock()
				room[id] = !answer.GetShortOfSpace()
			}
		})
	}
	asking.Wait()
	return room, len(voters), nil
}
