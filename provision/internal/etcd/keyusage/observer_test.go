package keyusage

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
)

var errSnapshot = errors.New("a snapshot was requested")

type fakeMember struct {
	pb.UnimplementedKVServer
	pb.UnimplementedMaintenanceServer
}

func (*fakeMember) Status(context.Context, *pb.StatusRequest) (*pb.StatusResponse, error) {
	return &pb.StatusResponse{Header: &pb.ResponseHeader{Revision: 7}, Leader: 1}, nil
}

func (*fakeMember) Range(context.Context, *pb.RangeRequest) (*pb.RangeResponse, error) {
	return &pb.RangeResponse{Count: 1, Kvs: []*mvccpb.KeyValue{{Version: 9}}}, nil
}

func (*fakeMember) Snapshot(*pb.SnapshotRequest, pb.Maintenance_SnapshotServer) error {
	return errSnapshot
}

// startMember starts a member with one key. fail answers the first requests for the list of sizes.
func startMember(t *testing.T, failures int64, fail http.HandlerFunc) Member {
	calls := grpc.NewServer()
	pb.RegisterKVServer(calls, &fakeMember{})
	pb.RegisterMaintenanceServer(calls, &fakeMember{})
	var requests atomic.Int64
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path != "/usage":
			calls.ServeHTTP(w, r)
		case requests.Add(1) <= failures:
			fail(w, r)
		default:
			w.Header().Set("Content-Type", usageType)
			_, _ = io.WriteString(w, "\x07\x02\x00ab\x05\x01\x00\x00\x00")
		}
	}))
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetHTTP1(true)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	t.Cleanup(server.Close)
	return Member{Name: "m", URL: server.URL, Dial: new(net.Dialer).DialContext}
}

func TestSnapshotOnlyFromAMemberWithoutTheList(t *testing.T) {
	const always = 1 << 30
	disconnect := func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }
	unavailable := func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) }
	for name, c := range map[string]struct {
		failures int64
		fail     http.HandlerFunc
		snapshot bool
	}{
		"restart closes the connection": {1, disconnect, false},
		"restart refuses the request":   {1, unavailable, false},
		"etcd":                          {always, http.NotFound, true},
		"port for gRPC only":            {always, disconnect, true},
	} {
		t.Run(name, func(t *testing.T) {
			r, err := new(Observer).Observe(t.Context(), []Member{startMember(t, c.failures, c.fail)})
			if c.snapshot {
				if err == nil || !strings.Contains(err.Error(), errSnapshot.Error()) {
					t.Errorf("no snapshot was requested: %v", err)
				}
			} else if err != nil || r.Keys != 1 {
				t.Errorf("%+v, %v", r, err)
			}
		})
	}
}

func TestVersionOfAnUnreadValueIsAskedFor(t *testing.T) {
	m := startMember(t, 1, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("lengths") {
			w.Header().Set("Content-Type", usageType)
			_, _ = io.WriteString(w, "\x07\x02\x00ab\x05\x00\x00\x00\x00")
		}
	})
	o := &Observer{Options: Options{Keys: 1}}
	if _, err := o.Observe(t.Context(), []Member{m}); err != nil || o.sizes.largest.keys[0].Version != 9 {
		t.Errorf("%+v, %v", o.sizes, err)
	}
}
