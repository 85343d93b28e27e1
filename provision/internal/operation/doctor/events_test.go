package doctor

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"muster/kvserver/report"
	"muster/provision/base/reading"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/host/journal"
)

func TestEventsOfALog(t *testing.T) {
	const log = `{"msg":"ready to serve client requests"}
{"msg":"this member is now the leader","term":12000000}
{"msg":"slow period began","begin":"1970-01-01T00:00:02Z","cause":"unknown","requests":1,"longest":"400ms"}
{"msg":"slow period ended","begin":"1970-01-01T00:00:02Z","end":"1970-01-01T00:00:03Z","cause":"peer","peer":"b2","requests":7,"longest":"900ms"}
level=WARN msg="slow period began" begin=1970-01-01T00:00:04Z cause="own disk" requests=1 longest=2s
musterd.service: A process of this unit has been killed by the OOM killer.
musterd.service: Main process exited, code=killed, status=9/KILL
level=INFO msg="ready to serve client requests"
{"msg":"stopping","error":null}
{"msg":"ready to serve client requests"}
{"msg":"a1 became leader at term 4"}
{"msg":"stopping","error":"the store is damaged"}
error: the store is damaged (reason=damaged)
musterd.service: Main process exited, code=exited, status=1/FAILURE
{"msg":"slow period began","begin":"1970-01-01T00:00:14Z","cause":"no leader","requests":1,"longest":"1s"}`
	const want = `0 start began to serve
1 election became the leader in term 12000000
2 slow cause: peer b; lasted 1s; slow requests: 7, up to 900ms
4 slow cause: own disk; no end is recorded; slow requests: 1, up to 2s
5 restart served again after 2s; killed by the OOM killer.
8 restart served again after 1s; stopped on request
10 election became the leader in term 4
11 stop error: the store is damaged (reason=damaged)
14 slow cause: no leader; no end is recorded; slow requests: 9, up to 1s
30 election saw the leader change
`
	var entries []journal.Entry
	filter := regexp.MustCompile(logFilter)
	for i, line := range strings.Split(log, "\n") {
		if !filter.MatchString(`{"MESSAGE":`+strconv.Quote(line)) || !filter.MatchString("stderr F "+line) {
			t.Errorf("the host would not send %s", line)
		}
		entries = append(entries, journal.Entry{Time: time.Unix(int64(i), 0), Message: line})
	}
	d := &doctor{}
	d.status.Hosts = []diagnosis.Host{{Name: "a"}, {Name: "b", Facts: reading.Value(diagnosis.Facts{MemberID: "b2"})}}
	d.status.Hosts[0].Condition = reading.Value(report.Condition{
		LeaderChanges: []time.Time{time.Unix(11, 0), time.Unix(30, 0)},
		SlowPeriods:   []report.SlowPeriod{{Begin: time.Unix(14, 0), Cause: report.SlowNoLeader, Requests: 9, Longest: time.Second}},
	})
	d.addEvents("a", slices.Concat(restarts(entries), elections(entries), d.slowEvents(slowPeriods(entries))))
	d.rememberedEvents()
	var got strings.Builder
	for _, e := range d.report.Events {
		fmt.Fprintln(&got, e.Time.Unix(), e.Kind, e.Text)
	}
	if got.String() != want {
		t.Errorf("got\n%swant\n%s", &got, want)
	}
}
