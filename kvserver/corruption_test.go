package kvserver

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/status"

	"muster/kvserver/internal/maintenance/corruptcheck"
	"muster/kvserver/internal/store/machine"
	"muster/kvserver/test/support/testclient"
	"muster/kvserver/test/support/testlog"
	"muster/kvserver/test/support/wait"
)

// changeOffline changes the value of a key in the store of a stopped member.
func changeOffline(t *testing.T, dataDir, key, from, to string) {
	t.Helper()
	if err := testlog.PlantValue(dataDir, key, from, to); err != nil {
		t.Fatal(err)
	}
}

// flushed waits until a member has written a revision to disk.
func flushed(t *testing.T, server *Server, rev int64) {
	t.Helper()
	wait.Eventually(t, fmt.Sprintf("a member reaches revision %d", rev), func() bool {
		return server.replica.Machine().Revision() >= rev
	})
	if err := server.replica.Machine().Flush(); err != nil {
		t.Fatal(err)
	}
}

// awaitAlarm waits until an alarm is raised, which must be the only one.
func awaitAlarm(t *testing.T, server *Server) *pb.AlarmMember {
	t.Helper()
	var alarms []*pb.AlarmMember
	wait.Eventually(t, "an alarm is raised", func() bool {
		alarms = server.replica.Machine().Alarms()
		return len(alarms) > 0
	})
	if len(alarms) > 1 {
		t.Errorf("more than one alarm: %v", alarms)
	}
	return alarms[0]
}

// TestCorruptMemberIsFound changes a value on one of three members. With the initial
// check the member does not start. Without it, the members raise an alarm for this
// member only.
func TestCorruptMemberIsFound(t *testing.T) {
	t.Parallel()
	for name, set := range map[string]func(*Config){
		"comparing the present": func(c *Config) { c.CorruptCheckTime = 20 * time.Millisecond },
		"comparing compactions": func(c *Config) { c.CompactHashCheck, c.CompactHashCheckTime = true, 20*time.Millisecond },
	} {
		t.Run(name, func(t *testing.T) {
			configs := founders(t)
			servers := make([]*Server, len(configs))
			stops := make([]func(), len(configs))
			for i := range configs {
				set(&configs[i])
				configs[i].CompareMembers = false // it would stop the member before etcd's checks see it
				servers[i], stops[i] = start(t, configs[i])
			}
			for _, server := range servers {
				awaitReady(t, server)
			}
			conn := testclient.Connect(t, addressOf(servers[0]))
			keys := pb.NewKVClient(conn)
			compactNow := func() {
				now := testclient.Must(t, keys.Range, &pb.RangeRequest{Key: []byte("k")}).Header.Revision
				testclient.Must(t, keys.Compact, &pb.CompactionRequest{Revision: now})
			}

			// No alarm comes of load, nor of everything being deleted.
			testclient.Must(t, keys.Put, &pb.PutRequest{Key: []byte("k"), Value: []byte("healthy")})
			for i := range 300 {
				testclient.Must(t, keys.Put, &pb.PutRequest{Key: fmt.Appendf(nil, "load%d", i%7), Value: fmt.Append(nil, i)})
				if i%10 == 0 {
					testclient.Must(t, keys.DeleteRange, &pb.DeleteRangeRequest{Key: []byte{0}, RangeEnd: []byte{0}})
					testclient.Must(t, keys.Put, &pb.PutRequest{Key: []byte("k"), Value: []byte("healthy")})
				}
				if i%15 == 0 {
					compactNow()
				}
			}
			if alarms := servers[0].replica.Machine().Alarms(); len(alarms) > 0 {
				t.Fatalf("an alarm without a reason: %v", alarms)
			}

			const corrupt = 2
			flushed(t, servers[corrupt], servers[0].replica.Machine().Revision())
			stops[corrupt]()
			changeOffline(t, configs[corrupt].DataDir, "k", "healthy", "corrupt")

			checked := configs[corrupt]
			checked.InitialCorruptCheck = true
			if server, err := Start(checked); !errors.Is(err, corruptcheck.ErrCorrupt) {
				if err == nil {
					_ = server.Close()
				}
				t.Fatalf("a member whose data differs has started: %v", err)
			}
			checked = configs[1]
			checked.InitialCorruptCheck = true
			stops[1]()
			servers[1], stops[1] = start(t, checked) // the healthy one does

			servers[corrupt], stops[corrupt] = start(t, configs[corrupt])
			awaitReady(t, servers[corrupt])
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			if _, err := keys.Put(ctx, &pb.PutRequest{Key: []byte("other")}); err != nil && !isCorrupt(err) {
				t.Fatal(err)
			}
			if _, err := keys.Compact(ctx, &pb.CompactionRequest{Revision: servers[0].replica.Machine().Revision()}); err != nil && !isCorrupt(err) {
				t.Fatal(err)
			}
			alarm := awaitAlarm(t, servers[0])
			if alarm.Alarm != pb.AlarmType_CORRUPT || alarm.MemberID != servers[corrupt].replica.Member() {
				t.Errorf("the alarm is %v, the corrupt member is %d", alarm, servers[corrupt].replica.Member())
			}
			if _, err := keys.Put(ctx, &pb.PutRequest{Key: []byte("k")}); !isCorrupt(err) {
				t.Errorf("a put in a corrupt cluster: %v", err)
			}
		})
	}
}

func isCorrupt(err error) bool {
	return strings.Contains(status.Convert(err).Message(), machine.ErrCorrupt.Error())
}
