package keyusage

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"muster/provision/base/keyname"
	"muster/provision/base/scratch"
	"muster/provision/hint"
	"muster/provision/snapshot"
)

// usageType is the format in which musterd sends the sizes of its keys; see kvserver/internal/api/etcdapi/usage.go.
const usageType = "application/vnd.muster.usage.v1"

// longestName is above the largest request that a server is set up for.
const longestName = 64 << 20

// silence is how long a member may send nothing. It reads its whole store before it sends a snapshot.
const silence = 2 * time.Minute

const openGets = 16

var errNoUsage = errors.New("the member does not list the sizes of its keys")

// readSizes reads what the member keeps. Without musterd's list it needs a snapshot, if that is
// allowed: lists and watches of old revisions have no old versions, or hold locks that stop writes.
func (c *connection) readSizes(ctx context.Context, o Options, maySnapshot bool) (s *sizes, fromSnapshot bool, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watchdog := time.AfterFunc(silence, func() { cancel(fmt.Errorf("the member has sent nothing for %v", silence)) })
	defer watchdog.Stop()
	begun, alive := time.Now(), func() { watchdog.Reset(silence) }
	s, err = c.readUsage(ctx, o, alive)
	if errors.Is(err, errNoUsage) { // the request also fails while the member restarts
		if err = c.awaitNewConnection(ctx); err == nil {
			begun = time.Now()
			s, err = c.readUsage(ctx, o, alive)
		}
	}
	if fromSnapshot = errors.Is(err, errNoUsage) && maySnapshot; fromSnapshot {
		s, err = c.readSnapshot(ctx, o, alive)
	}
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	if err != nil {
		return nil, false, err
	}
	s.time = begun
	return s, fromSnapshot, nil
}

func (c *connection) get(ctx context.Context, path string) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, c.URL+path, nil)
	if err != nil {
		return nil, err
	}
	if c.token != "" {
		request.Header.Set("Authorization", c.token)
	}
	return (&http.Transport{DialContext: c.Dial, TLSClientConfig: c.TLS, DisableKeepAlives: true}).RoundTrip(request)
}

func (c *connection) readUsage(ctx context.Context, o Options, alive func()) (*sizes, error) {
	response, err := c.get(ctx, "/usage?lengths")
	if err != nil { // a port can be for gRPC only
		return nil, fmt.Errorf("%w: %w", errNoUsage, err)
	}
	defer response.Body.Close() //nolint:errcheck // it was only read
	if response.StatusCode != http.StatusOK || response.Header.Get("Content-Type") != usageType {
		return nil, fmt.Errorf("%w: %s", errNoUsage, response.Status)
	}
	all, err := c.client.Get(c.asUser(ctx), "\x00", clientv3.WithFromKey(), clientv3.WithCountOnly(), clientv3.WithSerializable())
	if err != nil {
		return nil, fmt.Errorf("count the keys: %w", err)
	}
	var detector keyname.Detector
	s, live := newSizes(o), int64(0)
	s.revision, err = decodeUsage(bufio.NewReader(livelyReader{response.Body, func(int) { alive() }}), func(k Key) {
		detector.See(k.Key, k.LiveBytes > 0)
		s.add(k)
		live += min(k.LiveBytes, 1)
		o.tell("reading the sizes of the keys", live, all.Count)
	})
	if err != nil {
		return nil, fmt.Errorf("read the sizes of the keys: %w", err)
	}
	if found := detector.Layout(o.EtcdPrefix); !found.Equal(o.layout) { // the keys were put into wrong groups
		o.layout = found
		return c.readUsage(ctx, o, alive)
	}
	for _, r := range []*ranking{&s.largest, &s.rewritten} {
		if err := c.addVersions(ctx, r, s.revision, alive); err != nil {
			return nil, fmt.Errorf("read the versions of the largest keys: %w", err)
		}
	}
	return s, nil
}

// addVersions completes the keys whose values the member has not read.
func (c *connection) addVersions(ctx context.Context, r *ranking, revision int64, alive func()) error {
	get := func(key string, revision int64) (*clientv3.GetResponse, error) {
		defer alive()
		return c.client.Get(c.asUser(ctx), key, clientv3.WithKeysOnly(), clientv3.WithSerializable(), clientv3.WithRev(revision))
	}
	var asking errgroup.Group
	asking.SetLimit(openGets)
	for i, k := range r.keys {
		if k.LiveBytes == 0 || k.Version > 0 {
			continue
		}
		asking.Go(func() error {
			found, err := get(k.Key, revision)
			if errors.Is(err, rpctypes.ErrCompacted) {
				found, err = get(k.Key, 0)
			}
			if err == nil && len(found.Kvs) > 0 {
				r.keys[i].Version = found.Kvs[0].Version
			}
			return err
		})
	}
	err := asking.Wait()
	slices.SortFunc(r.keys, r.order)
	return err
}

// decodeUsage fails unless the list is complete.
func decodeUsage(in *bufio.Reader, each func(Key)) (revision int64, err error) {
	number := func() int64 {
		var n uint64
		if err == nil {
			n, err = binary.ReadUvarint(in)
		}
		return int64(n & (1<<63 - 1))
	}
	revision = number()
	var name []byte
	for length := number(); length > 0 && err == nil; length = number() {
		shared := number()
		if length > longestName || shared > min(length, int64(len(name))) {
			return 0, errors.New("the list is damaged")
		}
		if name = slices.Grow(name[:shared], int(length-shared))[:length]; err == nil {
			_, err = io.ReadFull(in, name[shared:])
		}
		if k := (Key{Key: string(name), LiveBytes: number(), Version: number(), OldVersions: number(), OldBytes: number()}); err == nil {
			each(k)
		}
	}
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return revision, err
}

func (c *connection) readSnapshot(ctx context.Context, o Options, alive func()) (*sizes, error) {
	const noRoom = "set TMPDIR to a directory with room for a snapshot"
	path, remove, err := scratch.TempFile("muster-top-*.db", 0)
	if err != nil {
		return nil, hint.Add(err, noRoom)
	}
	defer remove()
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	stream, err := c.client.SnapshotWithVersion(c.asUser(ctx))
	if err != nil {
		return nil, fmt.Errorf("request a snapshot: %w", err)
	}
	defer stream.Snapshot.Close() //nolint:errcheck // it was only read
	var copied int64
	_, err = io.Copy(file, livelyReader{stream.Snapshot, func(n int) {
		alive()
		copied += int64(n)
		o.tell("copying a snapshot", copied, c.first.DbSize)
	}})
	if unwritten := new(os.PathError); errors.As(err, &unwritten) {
		return nil, hint.Add(err, noRoom)
	} else if err != nil {
		return nil, fmt.Errorf("receive a snapshot: %w", err)
	}
	return readFile(ctx, path, o, func(keyname.Layout, snapshot.Record) {})
}

// livelyReader reports the bytes of each read.
type livelyReader struct {
	from io.Reader
	tell func(bytes int)
}

func (r livelyReader) Read(p []byte) (int, error) {
	n, err := r.from.Read(p)
	r.tell(n)
	return n, err
}
