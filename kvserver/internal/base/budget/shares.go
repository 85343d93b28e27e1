package budget

import (
	"context"
	"time"

	"google.golang.org/grpc/peer"
)

// shareFactor is how many times the free part of the budget a share may take. One share alone gets seven
// eighths, and several that want more become equal. Something is always left for one that holds nothing.
const shareFactor = 7

// class is the kind of a response. The first two are those of reads.
type class int

const (
	small class = iota
	large
	charge // of a write or a watch
)

// connection is the account of one client connection. It exists while it has holds.
type connection struct {
	key    any
	holds  int
	shares [2]share // by class

	sent     int64
	progress time.Time // when it last took a byte
	stalled  bool      // it has lost a response, and has taken no whole one since
}

// share is what the reads of one class hold for one connection.
type share struct {
	bytes int64
	queue []*Hold
}

// Connection identifies the connection of a gRPC request.
func Connection(ctx context.Context) any {
	if from, ok := peer.FromContext(ctx); ok {
		return from.Addr // not its text, which is the same for all clients of a Unix socket
	}
	return nil
}

func (h *Hold) share() *share { return &h.conn.shares[h.class] }

func (b *Budget) join(key any) *connection {
	c := b.connections[key]
	if c == nil {
		c = &connection{key: key}
		b.connections[key] = c
	}
	c.holds++
	return c
}

func (b *Budget) leave(c *connection) {
	if c.holds--; c.holds == 0 {
		delete(b.connections, c.key)
	}
}

// unshared is the part of the budget that no share has. The small response that has the turn needs a part, too.
func (b *Budget) unshared() int64 { return b.stats.Size - b.smallLimit - b.spare(small) - b.shared }

// spare is room that only the response of the last turn may take. Without it, the small response of a slow client
// would not fit into full shares, and the small reads of all others would wait until that client has it.
func (b *Budget) spare(of class) int64 {
	if of == small {
		return 2 * b.smallLimit
	}
	return 0
}

// free is the room that decides the size of the shares of a class. Watchers that catch up can
// exceed the budget for minutes, and small reads must not wait for that.
func (b *Budget) free(of class) int64 {
	if of == small {
		return b.unshared()
	}
	return b.unshared() - b.charged
}

// hasRoom reports whether a read may grow inside its share.
func (b *Budget) hasRoom(h *Hold, bytes int64) bool {
	return fits(h.share().bytes+bytes, b.free(h.class)-bytes)
}

// fits reports whether a share may have that size while so many bytes are free.
func fits(share, free int64) bool { return (share+shareFactor-1)/shareFactor <= max(0, free) }
