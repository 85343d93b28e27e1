package keyusage

import (
	"bufio"
	"fmt"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/kvserver/test/support/tier"
)

func TestIncompleteListIsAnError(t *testing.T) {
	const list = "\x07" + "\x02\x00ab\x05\x01\x00\x00" + "\x03\x01cd\x00\x00\x02\x09" + "\x00"
	decode := func(text string) (keys []Key, err error) {
		_, err = decodeUsage(bufio.NewReader(strings.NewReader(text)), func(k Key) { keys = append(keys, k) })
		return keys, err
	}
	if keys, err := decode(list); err != nil || fmt.Sprint(keys) != "[{ab 5 1 0 0} {acd 0 0 2 9}]" {
		t.Errorf("%v, %v", keys, err)
	}
	for end := range len(list) {
		if _, err := decode(list[:end]); err == nil {
			t.Errorf("%d of %d bytes are accepted", end, len(list))
		}
	}
	if _, err := decode("\x07\x02\x01b\x05\x01\x00\x00\x00"); err == nil {
		t.Error("the first name shares a byte with an earlier one")
	}
}

func TestEveryKeyIsAGroupAndIsWritten(t *testing.T) {
	tier.Slow(t)
	const keys = 3 * mostWritten
	s, w := newSizes(Options{Keys: 1}), newWrites(Options{Keys: 1})
	w.window = time.Second
	for i := range keys {
		key := fmt.Sprintf([]string{"/%d/x", "/registry/pods/%d/x", "/registry/%d"}[i%3], i)
		s.add(Key{Key: key, LiveBytes: 10})
		if w.add(key, 1); i%1000 == 0 {
			w.add("busy", 1)
		}
	}
	if len(s.groups) > 2*mostGroups+1 || len(w.keys) > mostWritten {
		t.Errorf("%d groups and %d written keys are in memory", len(s.groups), len(w.keys))
	}
	r := newReport(s, w)
	if r.Keys != keys || r.LiveBytes != 10*keys || *r.WritesPerSecond != keys+300 || r.BusiestKeys[0] != (KeyRate{"busy", 300, 1500}) || len(r.Notes) != 1 {
		t.Errorf("%+v, %v writes, %v, %q", r.Figures, *r.WritesPerSecond, r.BusiestKeys, r.Notes)
	}
}

func TestQuota(t *testing.T) {
	for name, c := range map[string]struct {
		member Member
		etcd   bool
		status *clientv3.StatusResponse
		want   string
	}{
		"musterd":          {status: &clientv3.StatusResponse{DbSizeQuota: 1000, DbSize: 900, DbSizeInUse: 400}, want: "400 of 1000, 60 s"},
		"etcd, fragmented": {etcd: true, status: &clientv3.StatusResponse{DbSizeQuota: 1000, DbSize: 900, DbSizeInUse: 400}, want: "900 of 1000, 60 s500 B of the database file are free"},
		"etcd 3.5":         {member: Member{Quota: 500}, etcd: true, status: &clientv3.StatusResponse{DbSize: 410, DbSizeInUse: 400}, want: "410 of 500, 10 s"},
		"unknown":          {etcd: true, status: &clientv3.StatusResponse{DbSize: 400}, want: "this server does not tell its quota"},
		"none":             {status: &clientv3.StatusResponse{DbSizeQuota: -1}, want: "this server has no quota"},
	} {
		var r Report
		r.addQuota(c.member, c.etcd, c.status, 10)
		got := strings.Join(r.Notes, "")
		if q := r.Quota; q != nil {
			got = fmt.Sprintf("%d of %d, %v s", q.UsedBytes, q.Bytes, *q.SecondsUntilFull) + got
		}
		if !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

func TestGrowthIsAveraged(t *testing.T) {
	var o Observer
	for i, want := range []float64{4, 2, 0} {
		if got := o.growthPerSecond(growth{bytes: []int64{600, 0, 0}[i], window: growthMemory / 2}); got != want {
			t.Errorf("window %d: %v bytes per second, want %v", i, got, want)
		}
	}
}
