//go:build linux

package drill

import (
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
	"github.com/klauspost/compress/zstd"
)

const (
	bucket = "backups"
	place  = "s3://" + bucket + "/drill"
)

// store is the S3 store of the continuous backup.
type store struct {
	episode *episode
	url     string
	objects *s3mem.Backend
	down    atomic.Bool
	// incomplete is set when an object was deleted.
	incomplete bool
}

func startStore(e *episode) *store {
	s := &store{episode: e, objects: s3mem.New()}
	e.must(s.objects.CreateBucket(bucket))
	handler := gofakes3.New(s.objects).Server()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s.down.Load() {
			http.Error(w, "the store is down", http.StatusServiceUnavailable)
			return
		}
		handler.ServeHTTP(w, r)
	}))
	e.t.Cleanup(server.Close)
	s.url = server.URL
	return s
}

func (s *store) isDown() bool { return s != nil && s.down.Load() }

func (s *store) names() (names []string) {
	list, err := s.objects.ListBucket(bucket, nil, gofakes3.ListBucketPage{})
	s.episode.must(err)
	for _, object := range list.Contents {
		names = append(names, object.Key)
	}
	return names
}

// writes returns the writes whose values are in some object.
func (s *store) writes() set {
	found := set{}
	if s == nil {
		return found
	}
	decoder, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1))
	s.episode.must(err)
	defer decoder.Close()
	search := s.episode.model.searcher()
	for _, name := range s.names() {
		object, err := s.objects.GetObject(bucket, name, nil)
		if err != nil {
			continue // deleted meanwhile
		}
		content, _ := io.ReadAll(object.Contents)
		if plain, err := decoder.DecodeAll(content, nil); err == nil {
			content = plain
		}
		search(content, found)
	}
	return found
}
