package etcdapi

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"net/http"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"muster/kvserver/internal/store/machine/auth"
	"muster/kvserver/internal/store/mvcc"
)

// usageType is the media type of a body of unsigned varints: the revision, then for each key, in
// their order,
//
//	length of the name, length of the part that the name before also has, the other bytes,
//	live bytes, version, old versions, their bytes
//
// and a length of 0 at the end. muster top reads it: another format needs another type.
const usageType = "application/vnd.muster.usage.v1"

// usageStall is how long a client may read nothing. The scan keeps deleted data on the disk.
const usageStall = 30 * time.Second

// NewUsageHandler serves the names and sizes of all keys, without values, to a client that may read
// all keys. It needs neither a leader nor free space. One request is served at a time.
// The parameter lengths selects mvcc.Store.UsageByLengths.
func NewUsageHandler(c Config) http.Handler {
	a := &api{replica: c.Replica, store: c.Store, limits: c.Limits, access: c.Access, logger: c.Logger, load: c.Load}
	return &usageHandler{api: a, turn: make(chan struct{}, 1)}
}

type usageHandler struct {
	*api
	turn chan struct{}
}

// ServeHTTP implements http.Handler.
func (h *usageHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	ctx, begun := asCall(r), false
	out := bufio.NewWriterSize(impatientWriter{w}, 64<<10)
	err := h.awaitOwnStore(ctx)
	if err == nil {
		err = h.permittedRead(ctx, func(rights auth.Rights) error { return rights.Read([]byte{0}, []byte{0}) }, func() error {
			begun = true
			w.Header().Set("Content-Type", usageType)
			return h.scan(ctx, out, r.URL.Query().Has("lengths"))
		})
	}
	switch {
	case err == nil:
		_ = errors.Join(out.WriteByte(0), out.Flush()) // the client has left
	case !begun:
		refuseHTTP(w, err)
	case ctx.Err() == nil: // the client misses the end
		h.logger.Warn("cannot send the sizes of the keys", "error", err, "from", r.RemoteAddr)
	}
}

func (h *usageHandler) scan(ctx context.Context, out *bufio.Writer, byLengths bool) error {
	select {
	case h.turn <- struct{}{}:
		defer func() { <-h.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	ctx = mvcc.WithPauses(ctx, h.load.PartTime(func() bool { return h.load.NearQuota(h.store.Space().InUse()) }))
	var before, entry []byte
	add := func(numbers ...int64) {
		for _, n := range numbers {
			entry = binary.AppendUvarint(entry, uint64(n))
		}
	}
	send := func() error {
		_, err := out.Write(entry)
		entry = entry[:0]
		return err
	}
	usage := h.store.Space().Usage
	if byLengths {
		usage = h.store.Space().UsageByLengths
	}
	return errors.Join(usage(ctx, func(head mvcc.Head) { add(head.Current) }, func(u mvcc.KeyUsage) error {
		shared := 0
		for shared < min(len(before), len(u.Key)) && before[shared] == u.Key[shared] {
			shared++
		}
		add(int64(len(u.Key)), int64(shared))
		entry, before = append(entry, u.Key[shared:]...), append(before[:shared], u.Key[shared:]...)
		add(u.LiveBytes, u.Version, u.OldVersions, u.OldBytes)
		return send()
	}), send())
}

// asCall returns a context in which identity finds the token and the certificate of an HTTP request.
func asCall(r *http.Request) context.Context {
	md := metadata.MD{}
	if token := r.Header.Get("Authorization"); token != "" {
		md.Set(rpctypes.TokenFieldNameSwagger, token)
	}
	from := &peer.Peer{}
	if r.TLS != nil {
		from.AuthInfo = credentials.TLSInfo{State: *r.TLS}
	}
	return peer.NewContext(metadata.NewIncomingContext(r.Context(), md), from)
}

// impatientWriter fails when the client has read nothing for usageStall.
type impatientWriter struct{ to http.ResponseWriter }

func (w impatientWriter) Write(p []byte) (int, error) {
	if err := http.NewResponseController(w.to).SetWriteDeadline(time.Now().Add(usageStall)); err != nil {
		return 0, err
	}
	return w.to.Write(p)
}
