package actual

import (
	"reflect"
	"testing"
)

func TestPortsOfAnEnabledEtcd(t *testing.T) {
	f := mustParse(t, `@enabled-etcd etcd.service
LISTEN_CLIENT_URLS="http://localhost:4001,https://192.0.2.1:4002"
listen-peer-urls: http://[::1]:7001
@enabled-etcd other-etcd.service
`)
	want := []EnabledEtcd{{"etcd.service", []string{"4001", "4002"}, []string{"7001"}}, {Unit: "other-etcd.service"}}
	if !reflect.DeepEqual(f.EnabledEtcds, want) {
		t.Errorf("got %v, want %v", f.EnabledEtcds, want)
	}
}
