package simulation

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"muster/kvserver/archive"
	"muster/kvserver/internal/backup/objectstore"
	"muster/kvserver/test/support/inprocess"
)

const (
	bucketAddress, bucketName = host + ":9000", "backups"
	keyLife                   = 6 * time.Hour
)

func bucketPlace() archive.Place {
	return archive.Place{URL: "s3://" + bucketName + "/cluster", Endpoint: "http://" + bucketAddress, Region: "simulated"}
}

// Bucket is an S3 store in memory, with the service that issues its temporary keys.
type Bucket struct {
	// Store reads it as the workstation would.
	Store archive.Store

	dir     string
	s3      http.Handler
	trouble atomic.Pointer[http.HandlerFunc]
}

func newBucket(w *World) (*Bucket, error) {
	objects := s3mem.New()
	if err := objects.CreateBucket(bucketName); err != nil {
		return nil, err
	}
	b := &Bucket{dir: w.options.Dir, s3: gofakes3.New(objects).Server()}
	listener, err := w.Listen(bucketAddress)
	if err != nil {
		return nil, err
	}
	go func() { _ = http.Serve(listener, http.HandlerFunc(b.serve)) }() // until the process ends
	workstation := objectstore.Environment{Dial: w.dialer(w.outside)}
	workstation.Role.Endpoint = "http://" + bucketAddress
	b.Store, err = workstation.OpenBucket(objectstore.BucketConfig(bucketPlace()))
	return b, err
}

func (b *Bucket) serve(w http.ResponseWriter, r *http.Request) {
	expires, _ := time.Parse(time.RFC3339, r.Header.Get("X-Amz-Security-Token")) // long ago without a token
	switch trouble := b.trouble.Load(); {
	case strings.HasPrefix(r.URL.Path, "/latest/"):
		issueKeys(w, r)
	case time.Now().After(expires):
		refuse(w, http.StatusBadRequest, "ExpiredToken")
	case trouble != nil:
		(*trouble)(w, r)
	default:
		b.s3.ServeHTTP(w, r)
	}
}

func issueKeys(w http.ResponseWriter, r *http.Request) {
	const role = "member"
	if !strings.HasSuffix(r.URL.Path, "/"+role) { // the questions for a session and for the name of the role
		fmt.Fprint(w, role)
		return
	}
	expires := time.Now().Add(keyLife).Format(time.RFC3339)
	_ = json.NewEncoder(w).Encode(map[string]string{"Code": "Success", "AccessKeyID": role, "SecretAccessKey": role, "Token": expires, "Expiration": expires})
}

func refuse(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
}

// Break implements faults.Store.
func (b *Bucket) Break(choice uint64) (what string, repair func()) {
	troubles := []struct {
		what  string
		serve http.HandlerFunc
	}{
		{"is overloaded", func(w http.ResponseWriter, _ *http.Request) { refuse(w, http.StatusServiceUnavailable, "SlowDown") }},
		{"refuses the keys", func(w http.ResponseWriter, _ *http.Request) { refuse(w, http.StatusForbidden, "AccessDenied") }},
		{"never answers", func(_ http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			<-r.Context().Done()
		}},
		{"loses its answers", func(_ http.ResponseWriter, r *http.Request) {
			b.s3.ServeHTTP(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler)
		}},
	}
	chosen := troubles[choice%uint64(len(troubles))]
	b.trouble.Store(&chosen.serve)
	return chosen.what, func() { b.trouble.Store(nil) }
}

// Restore answers a request from the state at a time, or from the newest one if that is zero.
func (b *Bucket) Restore(ctx context.Context, at time.Time, request *pb.RangeRequest) (*pb.RangeResponse, error) {
	file := filepath.Join(b.dir, "restored.db")
	if _, err := (archive.Point{At: at}).Save(ctx, b.Store, file, nil); err != nil {
		return nil, err
	}
	return inprocess.ReadSnapshot(ctx, file, request)
}
