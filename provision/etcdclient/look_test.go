package etcdclient

import (
	"context"
	"net"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

// electing is a member whose cluster elects a leader while it is asked for the member list.
type electing struct {
	pb.UnimplementedMaintenanceServer
	pb.UnimplementedClusterServer
	before, after *pb.StatusResponse
	asked         atomic.Bool
}

func (e *electing) Status(context.Context, *pb.StatusRequest) (*pb.StatusResponse, error) {
	if e.asked.Swap(true) {
		return e.after, nil
	}
	return e.before, nil
}

func (e *electing) MemberList(context.Context, *pb.MemberListRequest) (*pb.MemberListResponse, error) {
	return &pb.MemberListResponse{Header: e.after.Header, Members: []*pb.Member{{ID: 1}, {ID: 2}, {ID: 3}}}, nil
}

// A view has the leader that was elected, and no alarm that ended, while the member was asked.
func TestLookDuringElection(t *testing.T) {
	status := func(term, leader uint64) *pb.StatusResponse {
		return &pb.StatusResponse{Header: &pb.ResponseHeader{ClusterId: 9, MemberId: 1, RaftTerm: term}, RaftTerm: term, Leader: leader}
	}
	for name, before := range map[string]*pb.StatusResponse{
		"no leader":                 status(2, 0),
		"no leader in the new term": status(3, 0),
		"a leader that has ended":   status(2, 2),
		"the same leader":           status(3, 3),
		"an alarm that has ended":   {Header: status(3, 3).Header, RaftTerm: 3, Leader: 3, Errors: []string{"memberID:1 alarm:NOSPACE"}},
	} {
		t.Run(name, func(t *testing.T) {
			listener, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			server, m := grpc.NewServer(), &electing{before: before, after: status(3, 3)}
			pb.RegisterMaintenanceServer(server, m)
			pb.RegisterClusterServer(server, m)
			go server.Serve(listener) //nolint:errcheck // the client reports it
			t.Cleanup(server.Stop)
			client, err := Connect("", "http://"+listener.Addr().String(), nil, dialer)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = client.Close() })
			v, err := Look(t.Context(), client)
			if err != nil {
				t.Fatal(err)
			}
			want := View{ClusterID: 9, MemberID: 1, Leader: 3, RaftTerm: 3, Members: []*pb.Member{{ID: 1}, {ID: 2}, {ID: 3}}}
			if diff := cmp.Diff(want, v, cmpopts.IgnoreUnexported(pb.Member{})); diff != "" {
				t.Errorf("view (-want +got):\n%s", diff)
			}
		})
	}
}
