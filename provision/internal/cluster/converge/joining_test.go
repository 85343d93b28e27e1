package converge

import (
	"strings"
	"testing"

	"github.com/coreos/go-semver/semver"

	"muster/provision/internal/collector"
)

func TestWhyNotJoin(t *testing.T) {
	etcd := func(version string, agreed int64) collector.Server {
		return collector.Server{Name: "old", Version: semver.New(version), AgreedMinor: agreed}
	}
	musterd, unknown := etcd("3.7.0", 7), etcd("3.7.0", 7)
	musterd.Musterd, unknown.Unknown = true, "no metrics"
	for name, test := range map[string]struct {
		running    collector.Server
		next, want string
	}{
		"the same etcd":             {etcd("3.5.21", 5), "3.5.21", ""},
		"the next minor version":    {etcd("3.5.26", 5), "3.6.7", ""},
		"two minor versions":        {etcd("3.5.26", 5), "3.7.0", "cannot use the data of etcd 3.5.26"},
		"an unsafe patch":           {etcd("3.5.25", 5), "3.6.7", "removed members can return"},
		"an older etcd":             {etcd("3.7.0", 7), "3.6.11", "cannot join a newer cluster"},
		"an enabled downgrade":      {etcd("3.7.0", 6), "3.6.11", ""},
		"musterd to etcd":           {etcd("3.7.0", 7), "", "musterd cannot join"},
		"etcd to musterd":           {musterd, "3.7.0", "cannot join a cluster of musterd"},
		"musterd to musterd":        {musterd, "", ""},
		"musterd to an unknown one": {unknown, "", ""},
		"an unknown version":        {collector.Server{Unknown: "no answer"}, "3.5.21", ""},
	} {
		next, _ := semver.NewVersion(test.next)
		if got := whyNotJoin(next, []collector.Server{test.running}); (got == "") != (test.want == "") || !strings.Contains(got, test.want) {
			t.Errorf("%s: %q, want %q", name, got, test.want)
		}
	}
}
