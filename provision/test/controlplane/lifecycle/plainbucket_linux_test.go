package lifecycle

import (
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
)

// plainBucket accepts any keys.
type plainBucket struct {
	t       *testing.T
	objects *s3mem.Backend
	away    atomic.Bool // every request fails
}

func (c *cluster) startPlainBucket() *plainBucket {
	b := &plainBucket{t: c.t, objects: s3mem.New()}
	if err := b.objects.CreateBucket("backups"); err != nil {
		c.t.Fatal(err)
	}
	listener, err := net.Listen("tcp", bucketAddress)
	if err != nil {
		c.t.Fatal(err)
	}
	handler := gofakes3.New(b.objects).Server()
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if b.away.Load() {
			panic(http.ErrAbortHandler)
		}
		handler.ServeHTTP(w, r)
	})}
	go server.Serve(listener)
	c.t.Cleanup(func() { server.Close() })
	return b
}

// snapshots returns their names, in order.
func (b *plainBucket) snapshots() (names []string) {
	list, err := b.objects.ListBucket("backups", nil, gofakes3.ListBucketPage{})
	if err != nil {
		b.t.Fatal(err)
	}
	for _, o := range list.Contents {
		if strings.Contains(o.Key, "/snapshot-") {
			names = append(names, o.Key)
		}
	}
	return names
}

func (b *plainBucket) content(name string) string {
	object, err := b.objects.GetObject("backups", name, nil)
	if err != nil {
		b.t.Fatal(err)
	}
	defer object.Contents.Close()
	content, err := io.ReadAll(object.Contents)
	if err != nil {
		b.t.Fatal(err)
	}
	return string(content)
}
