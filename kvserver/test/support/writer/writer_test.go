package writer

import (
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"slices"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"gopkg.in/yaml.v3"

	"muster/kvserver/test/support/processes"
)

type errorCounter struct {
	testing.TB
	errors int
}

func (c *errorCounter) Errorf(string, ...any) { c.errors++ }

func TestLossInAStoreIsNoticed(t *testing.T) {
	url := processes.StartCluster(t, processes.Musterd(t), 1).Members[0].ClientURL
	connect := func() (*clientv3.Client, error) { return clientv3.NewFromURL(url) }
	client, err := connect()
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	counter := &errorCounter{TB: t}
	w := Start(counter, time.Millisecond, ToStore(time.Minute, client), Reconnecting(time.Minute, connect))
	w.Await(10)
	key := prefix + slices.Collect(maps.Keys(w.Acknowledged()))[0]
	for want, op := range []clientv3.Op{clientv3.OpGet(key), clientv3.OpDelete(key), clientv3.OpPut(key, "other")} {
		if _, err := client.Do(t.Context(), op); err != nil {
			t.Fatal(err)
		}
		if w.MustBeIn(client); counter.errors != want {
			t.Fatalf("the check has failed %d times after %d changes", counter.errors, want)
		}
	}
}

func TestLossInKubernetesIsNoticed(t *testing.T) {
	var items []any
	down := func(_, _, _ string) ([]byte, error) { return nil, errors.New("down") }
	up := func(method, _, body string) ([]byte, error) {
		if method == http.MethodGet {
			return json.Marshal(map[string]any{"items": items})
		}
		items = append(items, nil)
		return nil, yaml.Unmarshal([]byte(body), &items[len(items)-1])
	}
	w := Start(t, 0)
	check := func() error {
		stored, err := Events.Stored(up)
		if err != nil {
			t.Fatal(err)
		}
		return w.Acknowledged().Check(stored)
	}
	if check() == nil {
		t.Error("the check passes without a write")
	}
	for _, put := range []Put{Events.Through(down), Events.Through(), Events.Through(down, up), Events.Through(up)} {
		w.Write(t.Context(), put)
	}
	if first, second := w.TakeOutage(), w.TakeOutage(); first.Failures != 2 || second.Failures != 0 {
		t.Errorf("the outages are %+v and %+v", first, second)
	}
	if err := check(); err != nil {
		t.Error(err)
	}
	if items = items[1:]; check() == nil {
		t.Error("the check passes after a deletion")
	}
}
