package diagnosis

import (
	"strings"
	"testing"

	"muster/provision/base/reading"
)

func TestUnadoptedEtcdWithoutOneMember(t *testing.T) {
	otherEtcd := func(h *machine) { h.OtherEtcd = true; fail(&h.Metrics); h.Member = reading.Value(Answer{}) }
	found := Of(after(3, on("abc", isNew), on("ab", otherEtcd)))
	if len(found) != 1 || !strings.HasSuffix(found[0].What, "runs on a, b, but not on c") {
		t.Errorf("findings: %+v", found)
	}
}
