package diagnosis

import (
	"strings"
	"testing"
)

func TestUnadoptedEtcdWithoutOneMember(t *testing.T) {
	o := Observation{Gaps: []Gap{{Where: "a", Topic: MemberMetrics, Error: "connection refused"}}}
	for _, name := range []string{"a", "b", "c"} {
		h := Host{Name: name}
		h.OtherEtcd = name != "c"
		o.Hosts = append(o.Hosts, h)
	}
	found := Of(o)
	if len(found) != 1 || !strings.HasSuffix(found[0].What, "runs on a, b, but not on c") {
		t.Errorf("findings: %+v", found)
	}
}
