package oldetcd

import (
	"strings"
	"testing"

	"muster/provision/hint"
	"muster/provision/internal/collector"
	"muster/provision/internal/etcd/etcdconfig"
)

// The host is nil, so no case can open a file.
func TestWhatStartsAProcess(t *testing.T) {
	withFile := []string{"--config-file=/etc/shadow"}
	for _, c := range []struct {
		want string
		p    collector.Process
	}{
		{"store.service", collector.Process{Name: "etcd-v3.5.9", Counts: true, Unit: "store.service"}},
		{"k3s etcd-snapshot save", collector.Process{Name: "k3s-server", Counts: true, Unit: "k3s.service"}},
		{"rke2 etcd-snapshot save", collector.Process{
			Name: "etcd", Counts: true, Pod: "1", Arguments: []string{"--config-file=/var/lib/rancher/rke2/server/db/etcd/config"},
		}},
		{"container of Docker", collector.Process{Name: "etcd", InEngine: true}},
		{"etcdctl --endpoints URL", collector.Process{Name: "etcd", InEngine: true, Arguments: withFile}},
		{"no unit or static pod", collector.Process{Name: "etcd", Counts: true}},
		{"no unit or static pod", collector.Process{Name: "etcd", Counts: true, Unit: "run-1.service", Transient: true}},
		{"not this host's", collector.Process{Name: "etcd", Arguments: withFile}},
		{"not this host's", collector.Process{Name: "k3s"}},
	} {
		c.p.Flags = etcdconfig.Of(c.p.Arguments, nil)
		got := "not this host's"
		switch e, err := ofProcess(t.Context(), nil, c.p, collector.Running{}); {
		case err != nil:
			t.Fatal(err)
		case e != nil && e.Source != "":
			got = e.Source
		case e != nil:
			got = e.wayBySnapshot().Error() + hint.Of(e.wayBySnapshot())
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

func TestChoiceIfNoUnitRunsAnEtcdAtThePort(t *testing.T) {
	at := func(source, port string, p collector.Process) *Installation {
		p.HostNetwork = true
		return &Installation{Etcd: Etcd{
			Source: source, Active: source != "stopped", Flags: map[string]string{"advertise-client-urls": "http://h:" + port},
		}, Process: p}
	}
	byRoot, inDocker := collector.Process{Counts: true}, collector.Process{InEngine: true}
	unit, stopped := []*Installation{at("other.service", "6666", byRoot)}, at("stopped", "2379", collector.Process{})
	for _, c := range []struct {
		want       string
		controlled []*Installation
		stopped    *Installation
		others     []*Installation
	}{
		{want: "other.service", controlled: unit},
		{want: "stopped", controlled: unit, stopped: stopped},
		{want: "several etcds", controlled: unit, stopped: at("stopped", "4001", collector.Process{})},
		{want: "no unit or static pod", controlled: unit, others: []*Installation{at("", "2379", byRoot)}},
		{want: "other.service", controlled: unit, others: []*Installation{at("", "2379", inDocker)}},
		{want: "stopped", stopped: stopped, others: []*Installation{at("", "6666", inDocker), at("", "7777", byRoot)}},
		{want: "Docker", stopped: stopped, others: []*Installation{at("", "2379", inDocker)}},
		{want: "Docker", others: []*Installation{at("", "6666", inDocker)}},
		{want: ErrNothing.Error()},
	} {
		switch e, err := chooseAmong(c.controlled, c.stopped, c.others, 2379); {
		case err != nil && (!strings.Contains(err.Error(), c.want) || c.want == "stopped" || c.want == "other.service"):
			t.Errorf("got %v, want %q", err, c.want)
		case err == nil && e.Source != c.want:
			t.Errorf("got %s, want %q", e.Source, c.want)
		}
	}
}
