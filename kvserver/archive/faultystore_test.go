package archive_test

import (
	"bytes"
	"context"
	"encoding/pem"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
	"github.com/jonboulle/clockwork"

	"muster/kvserver/archive"
)

// fault is a way in which a store misbehaves.
type fault string

const (
	healthy         fault = "healthy"
	down            fault = "down"
	throttles       fault = "throttles"
	refusesDeletes  fault = "refuses deletes"
	refusesReads    fault = "refuses reads"
	refusesWrites   fault = "refuses writes"
	refusesRewrites fault = "refuses to overwrite"
	refusesSnapshot fault = "refuses snapshots"
	shortLists      fault = "ends lists early"
	smallPages      fault = "lists three names in a page"
	emptyLists      fault = "lists nothing"
	losesAnswers    fault = "stores an object and reports a failure"
	losesObjects    fault = "reports success and stores nothing"
	leavesUploads   fault = "neither completes nor aborts uploads"
	emptyObjects    fault = "returns empty objects"
	emptyOnce       fault = "returns one empty object"
	full            fault = "is full"
	leavesEmpty     fault = "is full and leaves empty objects"
	leavesHalf      fault = "is full and leaves half objects"
	cutsAnswer      fault = "cuts off one answer"
	stallsAnswer    fault = "stops in the middle of one answer"
	withholdsAnswer fault = "withholds one answer"
	refusesKeys     fault = "takes the keys for expired"
	writeOnce       fault = "refuses to overwrite and to delete"
	hangs           fault = "answers nothing"
	archived        fault = "has moved the snapshots to an archive storage class"
)

var faults = []fault{
	down, throttles, refusesDeletes, refusesRewrites, refusesSnapshot, shortLists, emptyLists, losesAnswers, losesObjects, refusesWrites, smallPages,
	full, leavesEmpty, leavesHalf, cutsAnswer, stallsAnswer, withholdsAnswer, refusesKeys,
}

// faultyStore is a bucket behind https with a private CA. It demands checksums, as with object lock,
// and refuses optional forms of a list.
type faultyStore struct {
	t        *testing.T
	clock    clockwork.Clock
	place    archive.Place
	objects  *s3mem.Backend
	s3       http.Handler
	fault    atomic.Value
	requests atomic.Int64
	// soundAnswers is how many answers come before the one that is cut off, stopped or withheld.
	soundAnswers atomic.Int64
	acknowledged sync.Map // the names of objects
	bill         bill
	disconnect   func()
	// onRead, unless nil, is called before an object is sent.
	onRead atomic.Pointer[func(name string)]
	// onHang is called when a request hangs.
	onHang atomic.Pointer[context.CancelFunc]
	// onDelete, unless nil, receives each deleted object whose upload has succeeded, with the time of that.
	onDelete func(name string, stored time.Time)
}

const bucket = "backups"

func newFaultyStore(t *testing.T, clock clockwork.Clock) *faultyStore {
	s := &faultyStore{t: t, clock: clock, objects: s3mem.New(s3mem.WithTimeSource(clock))}
	check(t, s.objects.CreateBucket(bucket))
	s.s3 = gofakes3.New(s.objects, gofakes3.WithTimeSource(clock), gofakes3.WithTimeSkewLimit(0)).Server()
	s.fault.Store(healthy)
	server := httptest.NewTLSServer(s.bill.counting(s))
	s.disconnect = server.CloseClientConnections
	t.Cleanup(server.Close)
	dir := t.TempDir()
	s.place = archive.Place{URL: "s3://" + bucket, Endpoint: server.URL, Credentials: filepath.Join(dir, "keys"), CA: filepath.Join(dir, "ca.pem"), Region: "test-1"}
	check(t, os.WriteFile(s.place.Credentials, []byte("[default]\naws_access_key_id = id\naws_secret_access_key = secret\n"), 0o600))
	check(t, os.WriteFile(s.place.CA, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600))
	return s
}

func (s *faultyStore) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	refuse := func(status int, code string) {
		w.WriteHeader(status)
		fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%[1]s</Message></Error>", code)
	}
	query, name := r.URL.Query(), strings.TrimPrefix(r.URL.Path, "/"+bucket+"/")
	completes := r.Method == http.MethodPost && query.Has("uploadId") || r.Method == http.MethodPut && !query.Has("uploadId")
	deletes := r.Method == http.MethodDelete && !query.Has("uploadId")
	keysEnd, _ := time.Parse(time.RFC3339, r.Header.Get("X-Amz-Security-Token"))
	if onRead := s.onRead.Load(); onRead != nil && r.Method == http.MethodGet {
		(*onRead)(name)
	}
	w.Header().Set("Date", s.clock.Now().UTC().Format(http.TimeFormat))
	switch f := s.fault.Load(); {
	case f == hangs:
		(*s.onHang.Load())()
		<-r.Context().Done()
	case f == writeOnce && (deletes || completes && len(s.find(name)) > 0):
		refuse(http.StatusForbidden, "AccessDenied")
	case r.Header.Get("Authorization") == "":
		refuse(http.StatusForbidden, "AccessDenied")
	case f == refusesKeys, !keysEnd.IsZero() && s.clock.Now().After(keysEnd):
		refuse(http.StatusBadRequest, "ExpiredToken")
	case f == down, f == throttles && s.requests.Add(1)%5 == 0:
		refuse(http.StatusServiceUnavailable, "SlowDown")
	case r.Method == http.MethodPut && r.Header.Get("Content-MD5") == "",
		query.Has("start-after") && query.Has("continuation-token"), query.Has("fetch-owner"):
		refuse(http.StatusBadRequest, "InvalidRequest")
	case f == refusesDeletes && deletes, f == refusesWrites && completes, f == refusesRewrites && completes && len(s.find(name)) > 0,
		f == refusesSnapshot && completes && strings.Contains(name, "/snapshot-"),
		f == refusesReads && r.Method == http.MethodGet && len(query) == 0,
		f == leavesUploads && query.Has("uploadId") && r.Method != http.MethodPut:
		refuse(http.StatusForbidden, "AccessDenied")
	case f == archived && r.Method == http.MethodGet && strings.Contains(name, "/snapshot-"):
		refuse(http.StatusForbidden, "InvalidObjectState")
	case (f == full || f == leavesEmpty || f == leavesHalf) && completes:
		if content, _ := io.ReadAll(r.Body); f != full {
			content = content[:map[any]int{leavesHalf: len(content) / 2}[f]]
			_, err := s.objects.PutObject(bucket, name, map[string]string{"Last-Modified": s.clock.Now().UTC().Format(http.TimeFormat)}, bytes.NewReader(content), int64(len(content)), nil)
			check(s.t, err)
		}
		refuse(http.StatusInsufficientStorage, "StorageFull")
	case (f == cutsAnswer || f == stallsAnswer || f == withholdsAnswer) && s.soundAnswers.Add(-1) < 0 && s.fault.CompareAndSwap(f, healthy):
		s.breakOff(w, r, f.(fault))
	case f == emptyLists && query.Has("list-type"):
		fmt.Fprint(w, "<ListBucketResult></ListBucketResult>")
	case (f == emptyObjects || f == emptyOnce) && r.Method == http.MethodGet && len(query) == 0:
		s.fault.CompareAndSwap(emptyOnce, healthy)
		w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
	case f == smallPages && query.Has("list-type"):
		r.URL.RawQuery += "&max-keys=3"
		s.s3.ServeHTTP(w, r)
	case f == shortLists && query.Has("list-type"):
		r.URL.RawQuery += "&max-keys=3"
		answer := httptest.NewRecorder()
		s.s3.ServeHTTP(answer, r)
		fmt.Fprint(w, strings.Replace(answer.Body.String(), "<IsTruncated>true", "<IsTruncated>false", 1))
	case f == losesAnswers && completes:
		s.s3.ServeHTTP(httptest.NewRecorder(), r)
		refuse(http.StatusNotFound, "NoSuchUpload")
	case f == losesObjects && completes:
		fmt.Fprintf(w, "<CompleteMultipartUploadResult><Bucket>%s</Bucket></CompleteMultipartUploadResult>", bucket)
	default:
		if completes {
			s.acknowledged.Store(name, true)
		}
		if _, stored := s.acknowledged.Load(name); deletes && stored && s.onDelete != nil {
			for _, o := range s.find(name) {
				s.onDelete(o.Key, o.LastModified.Time)
			}
		}
		s.s3.ServeHTTP(w, r)
	}
}

// breakOff carries out a request, and does not finish its answer.
func (s *faultyStore) breakOff(w http.ResponseWriter, r *http.Request, f fault) {
	answer := httptest.NewRecorder()
	s.s3.ServeHTTP(answer, r)
	if body := answer.Body.Bytes(); f != withholdsAnswer && len(body) > 0 {
		maps.Copy(w.Header(), answer.Header())
		w.Header().Set("Content-Length", fmt.Sprint(len(body)))
		w.WriteHeader(answer.Code)
		w.Write(body[:len(body)/2])
		http.NewResponseController(w).Flush()
	}
	if f != cutsAnswer {
		<-r.Context().Done()
	}
	panic(http.ErrAbortHandler)
}

// find returns the objects whose names contain a text.
func (s *faultyStore) find(text string) (found []*gofakes3.Content) {
	list, err := s.objects.ListBucket(bucket, nil, gofakes3.ListBucketPage{})
	check(s.t, err)
	for _, o := range list.Contents {
		if strings.Contains(o.Key, text) {
			found = append(found, o)
		}
	}
	return found
}

func (s *faultyStore) remove(name string) {
	_, err := s.objects.DeleteObject(bucket, name)
	check(s.t, err)
}

func (s *faultyStore) change(name string, change func([]byte) []byte) {
	object, err := s.objects.GetObject(bucket, name, nil)
	check(s.t, err)
	content, err := io.ReadAll(object.Contents)
	check(s.t, err)
	content = change(content)
	_, err = s.objects.PutObject(bucket, name, object.Metadata, bytes.NewReader(content), int64(len(content)), nil)
	check(s.t, err)
}

func flipBit(content []byte) []byte { content[len(content)/2] ^= 1; return content }

func (s *faultyStore) unfinishedUploads() int {
	answer := httptest.NewRecorder()
	s.s3.ServeHTTP(answer, httptest.NewRequest(http.MethodGet, "/"+bucket+"?uploads", nil))
	return strings.Count(answer.Body.String(), "<Upload>")
}
