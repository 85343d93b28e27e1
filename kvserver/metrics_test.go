package kvserver

import (
	"bytes"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"muster/kvserver/test/support/etcd37"
	"muster/kvserver/test/support/testclient"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil/promlint"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// mixin are the families that the alerts and dashboards of etcd's mixin ask
// for, of those that are there without other members and without traffic.
var mixin = []string{
	"etcd_server_has_leader", "etcd_server_leader_changes_seen_total", "etcd_server_proposals_failed_total", "etcd_server_quota_backend_bytes",
	"etcd_server_proposals_committed_total", "etcd_server_proposals_applied_total", "etcd_server_proposals_pending",
	"etcd_mvcc_db_total_size_in_bytes", "etcd_mvcc_db_total_size_in_use_in_bytes",
	"etcd_disk_wal_fsync_duration_seconds", "etcd_disk_backend_commit_duration_seconds",
	"etcd_network_client_grpc_received_bytes_total", "etcd_network_client_grpc_sent_bytes_total",
	"grpc_server_started_total", "grpc_server_handled_total", "grpc_server_msg_received_total", "grpc_server_msg_sent_total", "grpc_server_handling_seconds",
	"process_resident_memory_bytes",
}

// listOfFamilies names etcd's families that musterd has. The page lists the others, with
// the reason.
const (
	listOfFamilies = "testdata/etcd-metrics.txt"
	compatibility  = "../docs/musterd.md"
)

// Monitoring made for etcd works: every metric of etcd has the same type and labels
// here, or the documentation says why it is missing.
func TestMetricsAreEtcds(t *testing.T) {
	t.Parallel()
	server := running(t, single(t))
	etcd, ours := etcd37.Start(t, nil), addressOf(server)
	for _, address := range []string{etcd, ours} {
		conn := testclient.Connect(t, address)
		kv := pb.NewKVClient(conn)
		testclient.Must(t, kv.Put, &pb.PutRequest{Key: []byte("k"), Value: []byte("v")})
		testclient.Must(t, kv.Range, &pb.RangeRequest{Key: []byte("k")})
		testclient.Must(t, kv.DeleteRange, &pb.DeleteRangeRequest{Key: []byte("k")})
		for _, path := range []string{"/health", "/livez", "/readyz"} {
			testclient.Fetch(t, "http://"+address+path)
		}
		testclient.Must(t, pb.NewMaintenanceClient(conn).Alarm, &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, Alarm: pb.AlarmType_NOSPACE})
	}
	text, theirText := testclient.Fetch(t, "http://"+ours+"/metrics"), testclient.Fetch(t, "http://"+etcd+"/metrics")
	theirs, found := families(t, theirText), families(t, text)
	list, err := os.ReadFile(listOfFamilies)
	if err != nil {
		t.Fatal(err)
	}
	names := strings.Fields(string(list))
	if len(names) < 60 {
		t.Fatalf("only %d families to compare", len(names))
	}
	for _, name := range names {
		family := theirs[name]
		if family == nil {
			t.Errorf("%s is not etcd's any more", name)
			continue
		}
		own := found[name]
		if own == nil {
			t.Errorf("%s is missing", name)
			continue
		}
		if own.GetType() != family.GetType() {
			t.Errorf("%s is a %s, etcd's is a %s", name, own.GetType(), family.GetType())
		}
		if got, want := labels(own), labels(family); got != want {
			t.Errorf("%s has the labels %s, etcd's %s", name, got, want)
		}
		if got, want := buckets(own), buckets(family); !slices.Equal(got, want) {
			t.Errorf("%s has the buckets %v, etcd's %v", name, got, want)
		}
	}
	for _, name := range []string{"etcd_mvcc_put_total", "etcd_mvcc_delete_total", "etcd_mvcc_range_total", "etcd_server_health_success"} {
		if value := found[name].GetMetric()[0].GetCounter().GetValue(); value < 1 {
			t.Errorf("%s is %v", name, value)
		}
	}
	for _, name := range []string{"etcd_disk_wal_fsync_duration_seconds", "etcd_disk_backend_commit_duration_seconds"} {
		if count := found[name].GetMetric()[0].GetHistogram().GetSampleCount(); count < 1 {
			t.Errorf("%s has counted nothing", name)
		}
	}
	for _, name := range []string{"etcd_disk_wal_write_bytes_total", "etcd_mvcc_db_total_size_in_use_in_bytes", "muster_raft_log_entries", "os_fd_used", "etcd_server_has_leader"} {
		if value := found[name].GetMetric()[0].GetGauge().GetValue(); value < 1 {
			t.Errorf("%s is %v", name, value)
		}
	}
	for _, name := range []string{"etcd_server_leader_changes_seen_total", "etcd_network_client_grpc_sent_bytes_total", "etcd_network_client_grpc_received_bytes_total"} {
		if value := found[name].GetMetric()[0].GetCounter().GetValue(); value < 1 {
			t.Errorf("%s is %v", name, value)
		}
	}
	page, err := os.ReadFile(compatibility)
	if err != nil {
		t.Fatal(err)
	}
	explained := regexp.MustCompile("(?m)(?:^\\||,) `([a-z_*]+)`").FindAllStringSubmatch(string(page), -1)
	// Some are there only once something was counted.
	registered, all := make(chan *prometheus.Desc, 1000), ""
	server.metrics.registry.Describe(registered)
	close(registered)
	for each := range registered {
		all += each.String()
	}
	for name := range theirs {
		if found[name] == nil && !strings.Contains(all, strconv.Quote(name)) && !slices.ContainsFunc(explained, func(row []string) bool {
			matches, err := path.Match(row[1], name)
			return matches && err == nil
		}) {
			t.Errorf("%s is missing, and %s does not say why", name, compatibility)
		}
	}
	lint(t, text, theirText)
}

// With --metrics=extensive all metrics of etcd's mixin exist.
func TestMixinFindsItsSeries(t *testing.T) {
	t.Parallel()
	config := single(t)
	config.ExtensiveMetrics = true
	server := running(t, config)
	client := testclient.Person{T: t, Conn: testclient.Connect(t, addressOf(server))}
	client.Get("k", nil)
	found := families(t, testclient.Fetch(t, "http://"+server.clients[0].Addr().String()+"/metrics"))
	for _, name := range mixin {
		if found[name] == nil || len(found[name].GetMetric()) == 0 {
			t.Errorf("%s is missing", name)
		}
	}
	streams := map[string]bool{}
	for _, metric := range found["grpc_server_started_total"].GetMetric() {
		values := map[string]string{}
		for _, label := range metric.GetLabel() {
			values[label.GetName()] = label.GetValue()
		}
		streams[values["grpc_service"]+" "+values["grpc_type"]] = true
	}
	for _, want := range []string{"etcdserverpb.Watch bidi_stream", "etcdserverpb.Lease bidi_stream", "etcdserverpb.KV unary"} {
		if !streams[want] {
			t.Errorf("no calls of %s are counted", want)
		}
	}
}

func families(t *testing.T, text []byte) map[string]*dto.MetricFamily {
	t.Helper()
	parser := expfmt.NewTextParser(model.LegacyValidation)
	found, err := parser.TextToMetricFamilies(bytes.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	return found
}

func labels(family *dto.MetricFamily) string {
	var names []string
	for _, pair := range family.GetMetric()[0].GetLabel() {
		names = append(names, pair.GetName())
	}
	slices.Sort(names)
	return strings.Join(names, ",")
}

func buckets(family *dto.MetricFamily) (bounds []float64) {
	for _, bucket := range family.GetMetric()[0].GetHistogram().GetBucket() {
		bounds = append(bounds, bucket.GetUpperBound())
	}
	return bounds
}

// lint reports the problems that promtool finds, except those of etcd's own names.
func lint(t *testing.T, ours, theirs []byte) {
	t.Helper()
	faults := func(text []byte) map[string]bool {
		problems, err := promlint.New(bytes.NewReader(text)).Lint()
		if err != nil {
			t.Fatal(err)
		}
		found := map[string]bool{}
		for _, problem := range problems {
			found[problem.Metric+": "+problem.Text] = true
		}
		return found
	}
	inherited := faults(theirs)
	for fault := range faults(ours) {
		if !inherited[fault] && !strings.HasPrefix(fault, "etcd_") {
			t.Error(fault)
		}
	}
}

// checkPeerMetrics waits until a member of two has all metrics about the other one.
func checkPeerMetrics(t *testing.T, server *Server) {
	t.Helper()
	var missing []string
	for deadline := time.Now().Add(30 * time.Second); time.Now().Before(deadline); <-time.After(20 * time.Millisecond) {
		gathered, err := server.metrics.registry.Gather()
		if err != nil {
			t.Fatal(err)
		}
		found := map[string]*dto.MetricFamily{}
		for _, family := range gathered {
			found[family.GetName()] = family
		}
		missing = nil
		for name, label := range map[string]string{
			"etcd_network_peer_sent_bytes_total": "To", "etcd_network_peer_received_bytes_total": "From",
			"etcd_network_peer_round_trip_time_seconds": "To", "etcd_network_active_peers": "Local,Remote",
			"etcd_network_peer_sent_failures_total": "To", "etcd_network_known_peers": "Local,Remote",
		} {
			if family := found[name]; family == nil || labels(family) != label {
				missing = append(missing, name)
			}
		}
		if len(missing) == 0 && found["etcd_network_active_peers"].GetMetric()[0].GetGauge().GetValue() == 1 && len(found["etcd_network_known_peers"].GetMetric()) == 2 {
			return
		}
	}
	t.Errorf("of the other member there is nothing in %v", missing)
}
