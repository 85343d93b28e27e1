package kvserver

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"muster/kvserver/hint"
	"muster/kvserver/report"
	"muster/kvserver/salvage"
	"muster/kvserver/test/support/testclient"
	"muster/kvserver/test/support/tier"
	"muster/kvserver/test/support/wait"
)

// withWrongValue returns three members, of which the last one has another value for the key k. With
// further puts, its sum is stored before it is changed. Without them the sum is that of the wrong value.
func withWrongValue(t *testing.T, furtherPuts int, set func(*Config)) (servers []*Server, wrong Config, stops []func()) {
	configs := founders(t)
	for _, config := range configs {
		wrong = config
		set(&wrong)
		server, stop := start(t, wrong)
		servers, stops = append(servers, server), append(stops, stop)
	}
	awaitReady(t, servers[0])
	conn := testclient.Connect(t, addressOf(servers[0]))
	keys := pb.NewKVClient(conn)
	rev := testclient.Must(t, keys.Put, &pb.PutRequest{Key: []byte("k"), Value: []byte("healthy")}).Header.Revision
	for i := range furtherPuts {
		rev = testclient.Must(t, keys.Put, &pb.PutRequest{Key: fmt.Append(nil, "other", i)}).Header.Revision
	}
	flushed(t, servers[2], rev)
	stops[2]()
	changeOffline(t, wrong.DataDir, "k", "healthy", "corrupt")
	wrong.CompactHashCheckTime = 100 * time.Millisecond
	servers[2], stops[2] = start(t, wrong)
	return servers, wrong, stops
}

func TestMemberWithAWrongValueStops(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	for name, c := range map[string]struct {
		furtherPuts int
		cause       string
	}{
		"when it is applied": {0, "the keys of this member differ from those of"},
		"later in the store": {400, `the value of the key "k" at revision 2 is not the one that was written`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			servers, wrong, stops := withWrongValue(t, c.furtherPuts, func(*Config) {})
			check := func(err error) {
				t.Helper()
				if err == nil || !strings.Contains(err.Error(), c.cause) || !strings.Contains(hint.Of(err), "muster replace") || report.ReasonIn(report.WithCode(err).Error()) != report.Damaged {
					t.Fatalf("the member ends with %v", err)
				}
			}
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
			defer cancel()
			check(servers[2].Wait(ctx))
			stops[2]()
			wait.Eventually(t, "another member names it", func() bool {
				return slices.Equal(servers[0].checker.Differing(), []string{"m2"}) || slices.Equal(servers[1].checker.Differing(), []string{"m2"})
			})
			forced := wrong
			forced.ForceNewCluster = true
			if _, err := Start(forced); err == nil {
				t.Fatal("it has formed a new cluster beside the others")
			}
			_, err := Start(wrong)
			check(err)
			conn := testclient.Connect(t, addressOf(servers[0]))
			testclient.Must(t, pb.NewKVClient(conn).Put, &pb.PutRequest{Key: []byte("k")})
			stops[0]()
			stops[1]()
			for _, config := range []Config{forced, wrong} {
				alone, stop := start(t, config)
				awaitReady(t, alone)
				stop()
			}
		})
	}
}

// A static pod has etcd's check at the start.
func TestWrongValueAtTheStartIsRecorded(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	servers, wrong, stops := withWrongValue(t, 0, func(*Config) {})
	stops[2]()
	wrong.InitialCorruptCheck, wrong.ElectionTimeout = true, 2*time.Second
	if _, err := Start(wrong); !strings.Contains(hint.Of(err), "muster replace") {
		t.Fatalf("the start ends with %v", err)
	}
	if named := servers[0].checker.Differing(); !slices.Equal(named, []string{"m2"}) {
		t.Errorf("another member names %q", named)
	}
	data, err := salvage.Run(t.Context(), salvage.Options{Dir: wrong.DataDir, Logger: slog.New(slog.DiscardHandler)})
	if err != nil || !strings.Contains(data.WrongData, "differ from those of") {
		t.Errorf("salvage reports %+v: %v", data, err)
	}
}

func TestWrongValueRaisesTheAlarmOfEtcdsCheck(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	servers, _, _ := withWrongValue(t, 400, func(c *Config) { c.CorruptCheckTime, c.CompareMembers = time.Second, false })
	if alarm := awaitAlarm(t, servers[0]); alarm.Alarm != pb.AlarmType_CORRUPT || alarm.MemberID != servers[2].replica.Member() {
		t.Errorf("the alarm is %v, and the member with the wrong value %d", alarm, servers[2].replica.Member())
	}
	if damage := servers[2].condition().Damage; !strings.Contains(damage, `"k"`) {
		t.Errorf("its condition has the damage %q", damage)
	}
}
