package answers

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/embed"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"muster/kvserver"
	"muster/kvserver/test/support/testclient"
	"muster/kvserver/test/support/wait"
)

// TestAutomaticCompaction makes both servers compact revisions older than a second.
// Current keys remain.
func TestAutomaticCompaction(t *testing.T) {
	t.Parallel()
	etcd, ours := bothSidesWith(t, func(etcd *embed.Config, ours *kvserver.Config) {
		etcd.AutoCompactionMode, etcd.AutoCompactionRetention = "periodic", "1s"
		ours.AutoCompactionMode, ours.AutoCompactionRetention = "periodic", "1s"
	})
	for _, s := range []side{etcd, ours} {
		keys := pb.NewKVClient(s.conn)
		for range 3 {
			testclient.Must(t, keys.Put, &pb.PutRequest{Key: []byte("a"), Value: []byte("1")})
		}
		wait.Eventually(t, s.url+" compacts revision 3", func() bool {
			_, err := keys.Range(t.Context(), &pb.RangeRequest{Key: []byte("a"), Revision: 3})
			return status.Code(err) == codes.OutOfRange
		})
		if got := testclient.Must(t, keys.Range, &pb.RangeRequest{Key: []byte("a"), Revision: 4}); len(got.Kvs) != 1 || got.Header.Revision != 4 {
			t.Errorf("%s: at the last revision %v", s.url, got)
		}
	}
}
