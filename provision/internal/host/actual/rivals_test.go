package actual

import (
	"reflect"
	"testing"
)

func TestPortsOfAnEnabledEtcd(t *testing.T) {
	var f Facts
	f.addText("enabled etcd", "etcd.service")
	f.addText("etcd listens", `LISTEN_CLIENT_URLS="http://localhost:4001,https://192.0.2.1:4002"`)
	f.addText("etcd listens", "listen-peer-urls: http://[::1]:7001")
	f.addText("enabled etcd", "other-etcd.service")
	want := []EnabledEtcd{{"etcd.service", []string{"4001", "4002"}, []string{"7001"}}, {Unit: "other-etcd.service"}}
	if !reflect.DeepEqual(f.EnabledEtcds, want) {
		t.Errorf("got %v, want %v", f.EnabledEtcds, want)
	}
}
