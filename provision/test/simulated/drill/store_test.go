//go:build linux

package drill

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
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
	// hidden refuses the workstation, while the members continue their backup.
	hidden atomic.Bool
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
		if s.hidden.Load() && openedIn(e.workstation.dir, r.RemoteAddr) {
			http.Error(w, "the store refuses the workstation", http.StatusForbidden)
			return
		}
		handler.ServeHTTP(w, r)
	}))
	e.t.Cleanup(server.Close)
	s.url = server.URL
	return s
}

// openedIn reports whether a process with that working directory has the connection from an address.
// Hosts and workstation have the same IP address and the same keys.
func openedIn(dir, address string) bool {
	port := fmt.Sprintf(":%04X", netip.MustParseAddrPort(address).Port())
	table, _ := os.ReadFile("/proc/net/tcp")
	sockets := map[string]bool{}
	for line := range strings.Lines(string(table)) {
		if fields := strings.Fields(line); len(fields) > 9 && strings.HasSuffix(fields[1], port) {
			sockets["socket:["+fields[9]+"]"] = true
		}
	}
	target := func(link string) string { to, _ := os.Readlink(link); return to }
	processes, _ := filepath.Glob("/proc/[0-9]*")
	return slices.ContainsFunc(processes, func(process string) bool {
		if target(process+"/cwd") != dir {
			return false
		}
		files, _ := filepath.Glob(process + "/fd/*")
		return slices.ContainsFunc(files, func(file string) bool { return sockets[target(file)] })
	})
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
