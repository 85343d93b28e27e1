package takeover

import (
	"strings"
	"testing"

	"muster/provision/hint"
	"muster/provision/internal/etcdconfig"
	"muster/provision/internal/evidence"
)

func TestWhatStartsAProcess(t *testing.T) {
	for want, p := range map[string]evidence.Process{
		"store.service":           {Name: "etcd-v3.5.9", Unit: "store.service"},
		"k3s etcd-snapshot save":  {Name: "k3s-server", Unit: "k3s.service"},
		"rke2 etcd-snapshot save": {Name: "etcd", Cgroup: "0::/kubepods/1", Arguments: []string{"--config-file=/var/lib/rancher/rke2/server/db/etcd/config"}},
		"container of Docker":     {Name: "etcd", Cgroup: "0::/system.slice/docker-1.scope"},
		"no unit or static pod":   {Name: "etcd", Cgroup: "0::/system.slice/cron.service"},
		"not this host's":         {Name: "etcd", Cgroup: "0::/kubepods/2"},
	} {
		p.Flags = etcdconfig.Of(p.Arguments, nil)
		got := "not this host's"
		switch e, err := ofProcess(t.Context(), nil, p, evidence.Running{}); {
		case err != nil:
			t.Fatal(err)
		case e != nil && e.Source != "":
			got = e.Source
		case e != nil:
			got = e.wayBySnapshot().Error() + hint.Of(e.wayBySnapshot())
		}
		if !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
