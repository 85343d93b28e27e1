// Package platform lets the simulation of the chaos tests replace the network and the disk of a member.
package platform

import (
	"context"
	"net"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft-wal/types"
)

// Platform is what a member uses in place of the operating system. All fields are required.
type Platform struct {
	// Dial opens every connection: to members, to the bucket of the backup, and to RoleEndpoint.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// RoleEndpoint is the URL of the service that issues the keys for the bucket.
	RoleEndpoint string
	// WrapLog gets the real files of the raft log. Files has the others.
	WrapLog func(LogFiles) LogFiles
	Files   vfs.FS
	// Slowdown multiplies the intervals of pings, probes and polls, which would otherwise take
	// most of the work of a simulated day. All members need the same one.
	Slowdown int
}

// LogFiles is raftlog.Files.
type LogFiles interface {
	types.VFS
	SyncDir(dir string) error
	SegmentList() types.MetaStore
}

// Interval applies Slowdown. A nil Platform has none.
func (p *Platform) Interval(usual time.Duration) time.Duration {
	if p == nil {
		return usual
	}
	return usual * time.Duration(p.Slowdown)
}
