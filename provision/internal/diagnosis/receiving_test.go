package diagnosis

import (
	"fmt"
	"strings"
	"testing"

	"muster/provision/base/reading"
)

func TestMemberThatReceivesItsDataIsLeftAlone(t *testing.T) {
	e := after(3, func(s *scenario) {
		m, timeout := &s.machines[2], fmt.Errorf("no answer: %w", TimedOut)
		m.Member, m.Ready, m.Receiving = reading.Without[Answer](timeout), reading.Without[bool](timeout), reading.Value(true)
		m.ClusterID, m.MemberID = "", "" // they are recorded when it has joined
	})
	for _, h := range e.Hosts[:2] {
		learner := h.Member.OrZero().View.Members[2]
		learner.Name, learner.ClientURLs, learner.IsLearner = "", nil, true
	}
	found := Of(e)
	if len(found) != 1 || found[0].Next != status || !strings.Contains(textsOf(found), "c: the member is receiving its data") {
		t.Errorf("found:\n%s", textsOf(found))
	}
}
