package archive

import (
	"context"
	"errors"
	"net/http/httptrace"
)

var errOvertaken = errors.New("another writer may have continued the backup")

// overtaken reports whether another writer has written the head since this member has. That
// happens when the machine was set back with its memory.
func (u *uploader) overtaken(ctx context.Context) bool {
	if applied, _ := u.Source.Machine().Applied(); applied == u.next.last {
		return false
	}
	h, err := readHead(ctx, u.store, u.next.series)
	return err != nil || h != nil && h.Index != u.next.head
}

// untilOvertaken returns a context for uploads to a bucket. It ends with errOvertaken before a request
// would mix two histories. A machine that was set back cannot continue its TCP connection, so only a
// request on another connection costs a read of the head.
func (u *uploader) untilOvertaken(ctx context.Context) (context.Context, context.CancelFunc) {
	uploads, cancel := context.WithCancelCause(ctx)
	beforeRequest := func(got httptrace.GotConnInfo) {
		if got.Conn == u.connection || u.next.justListed || !u.overtaken(ctx) {
			u.connection = got.Conn
			return
		}
		cancel(errOvertaken)
		_ = got.Conn.Close() // the end of the context alone may come too late
	}
	return httptrace.WithClientTrace(uploads, &httptrace.ClientTrace{GotConn: beforeRequest}), func() { cancel(nil) }
}
