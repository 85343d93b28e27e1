package phase

import (
	"strings"
	"testing"
	"time"

	"muster/provision/internal/host/actual"
)

// events are what can happen to a host.
func events() map[string]func(*Host) {
	const aside = "/var/lib/muster.before-restore-1"
	record := actual.Restoring{Snapshot: "s", ID: "1", Begun: time.Unix(1, 0), Replaces: "a", Prepared: true}
	return map[string]func(*Host){
		"bare": func(*Host) {},
		"old": func(h *Host) {
			h.Data, h.MemberFile, h.Record.ClusterID = actual.DataFilled, `{"cluster":"a","snapshot":"x","founded":true}`, "a"
		},
		"restored-before": func(h *Host) { h.Record.Snapshot = "s" },
		"built":           func(h *Host) { h.WorkingBytes = 1 },
		"noted":           func(h *Host) { h.Restoring = record; h.Restoring.Aside = aside },
		"noted-again": func(h *Host) {
			h.Restoring = actual.Restoring{Snapshot: "s", ID: "2", Begun: time.Unix(2, 0), Aside: aside + "2"}
		},
		"staged": func(h *Host) {
			h.Restoring, h.Record.Snapshot, h.Data, h.Aside = record, "s", actual.DataFilled, []actual.AsideData{{Path: aside}}
			h.Restoring.Aside, h.Restoring.Moved = aside, true
		},
		"unrecorded": func(h *Host) { h.Restoring.Moved = false },
		"0.6.0":      func(h *Host) { h.Restoring.Prepared, h.Data = false, actual.DataAbsent },
		"loading":    func(h *Host) { h.MemberFile = `{"cluster":"b","snapshot":"y","founded":false}` },
		"ran": func(h *Host) {
			h.Data, h.MemberFile = actual.DataFilled, `{"cluster":"b","snapshot":"y","founded":true}`
		},
		"garbled":  func(h *Host) { h.MemberFile = "\xa5" },
		"verified": func(h *Host) { h.Record.ClusterID, h.Record.Joined = "b", time.Unix(2, 0) },
		"tidied":   func(h *Host) { h.Restoring = actual.Restoring{} },
		"emptied":  func(h *Host) { h.Data, h.MemberFile = actual.DataEmpty, "" },
		"edited":   func(h *Host) { h.OtherMembers = true },
		"unpacked": func(h *Host) { h.EtcdData = true },
		"held":     func(h *Host) { h.Guard.Refuses = true },
		"aborting": func(h *Host) { h.Restoring.Aborting = true },
		"of-three": func(h *Host) { h.Restoring.Members = "a=1,b=2,c=3" },
		"aborted":  func(h *Host) { h.Record.Aborted = Identity(record) },
		"successor": func(h *Host) {
			h.Data, h.Record = actual.DataFilled, actual.Record{ClusterID: "c", Joined: time.Unix(2, 0)}
		},
		"ancestor": func(h *Host) {
			h.Data, h.Record = actual.DataFilled, actual.Record{ClusterID: "z", Joined: time.Unix(-1000, 0)}
		},
		"runs":      func(h *Host) { h.Unit.Active = "active" },
		"etcd":      func(h *Host) { h.OtherEtcd = true },
		"adopting":  func(h *Host) { h.Adoption.Installer = "kubeadm" },
		"in-place":  func(h *Host) { h.Adoption.InPlace = true },
		"moved":     func(h *Host) { h.Restoring = actual.Restoring{Snapshot: "s", Adopts: true, Moved: true} },
		"done":      func(h *Host) { h.Adoption.Done = true },
		"returning": func(h *Host) { h.Adoption.Returning = "s" },
	}
}

func hostsOf(stories string) (hosts []Host) {
	for story := range strings.SplitSeq(stories, ",") {
		var h Host
		for _, event := range strings.Fields(story) {
			events()[event](&h)
		}
		hosts = append(hosts, h)
	}
	return hosts
}

func TestCanAbort(t *testing.T) {
	for hosts, want := range map[string]bool{
		"old noted, old":                               true,
		"staged, staged, staged":                       true,
		"staged ran, old noted, old noted":             true,
		"staged of-three, staged of-three":             true,
		"staged ran aborting, staged ran":              true,
		"staged unpacked, staged unpacked, old noted":  false,
		"staged of-three":                              false,
		"staged ran, staged, staged":                   true,
		"staged ran, staged ran, staged":               false,
		"staged ran, staged, bare":                     false,
		"staged ran verified, staged, staged":          false,
		"staged 0.6.0 ran, staged 0.6.0, staged 0.6.0": false,
		"old built": false,
	} {
		if got := Of(hostsOf(hosts)).CanAbort; got != want {
			t.Errorf("%s: %t", hosts, got)
		}
	}
}

func TestHistoryNeedsAQuorum(t *testing.T) {
	for stories, want := range map[string]bool{ // whether the data on the first host is one
		"old noted, staged":                        true,
		"staged, old noted":                        false,
		"staged unpacked held, bare, bare":         false,
		"staged ran, staged, staged":               false,
		"staged ran, staged ran, old noted":        true,
		"staged ran, bare, bare":                   true,
		"staged ran, old aborted, old aborted":     false,
		"old noted, old aborted":                   true,
		"staged ran, staged ran verified tidied":   true,
		"staged ran verified, staged ran verified": true,
	} {
		hosts := hostsOf(stories)
		if got := !Of(hosts).HasNoHistory(hosts[0].Facts); got != want {
			t.Errorf("%s: %t", stories, got)
		}
	}
}

func TestOutdatedRecords(t *testing.T) {
	for stories, want := range map[string]string{ // of the first host
		"staged, successor":                               "lost",
		"old noted, successor":                            "lost",
		"staged, old aborted":                             "lost",
		"staged ran, staged ran verified tidied":          "lost",
		"staged ran, bare ran verified":                   "current",
		"old noted, old aborted":                          "left over",
		"old noted, old":                                  "current",
		"staged, ancestor":                                "current",
		"staged ran verified, staged ran verified tidied": "current",
	} {
		hosts := hostsOf(stories)
		state, got := Of(hosts), "current"
		if state.IsLost(hosts[0].Facts) {
			got = "lost"
		} else if state.IsOutdated(hosts[0].Facts) {
			got = "left over"
		}
		if got != want || (got == "current") != (state.Operation == Restore) {
			t.Errorf("%s: the record is %s, want %s; the operation is %d", stories, got, want, state.Operation)
		}
	}
}

func TestOf(t *testing.T) {
	for _, c := range []struct {
		hosts     string
		operation Operation
		phase     Phase
		stages    string
	}{
		{"old, old, bare", 0, None, ""},
		{"old built, old", 0, Preparing, ""},
		{"old noted, old", Restore, Switching, "oo"},
		{"staged, old noted, bare noted", Restore, Switching, "soo"},
		{"staged, old restored-before", Restore, Switching, "so"},
		{"staged, staged loading", Restore, Switching, "ss"},
		{"staged 0.6.0, staged 0.6.0", Restore, Switching, "ss"},
		{"staged ran, old noted", Restore, Switching, "fo"},
		{"staged ran noted-again, staged ran", Restore, Switching, "oo"},
		{"staged, bare, bare", Restore, Disrupted, "s--"},
		{"staged edited", Restore, Disrupted, "s"},
		{"staged, staged emptied", Restore, Disrupted, "s-"},
		{"staged ran, staged, staged", Restore, Switched, "fss"},
		{"staged ran, bare, bare", Restore, Switched, "f--"},
		{"staged 0.6.0 ran, bare, bare", Restore, Switched, "f--"},
		{"staged unrecorded ran, bare", Restore, Switched, "f-"},
		{"staged garbled, bare", Restore, Switched, "f-"},
		{"staged ran, old noted, bare", Restore, Switched, "fo-"},
		{"staged ran verified, old", Restore, Switched, "fo"},
		{"staged ran verified emptied", Restore, Switched, "-"},
		{"staged ran verified, staged ran verified tidied, bare ran", Restore, Switched, "fff"},
		{"staged unpacked, old noted", Restore, Switching, "fo"},
		{"staged unpacked held, old noted, bare", Restore, Disrupted, "so-"},
		{"staged unpacked, old noted, bare", Restore, Switched, "fo-"},
		{"staged unpacked runs, old noted, bare", Restore, Switched, "fo-"},
		{"staged unpacked, bare, bare", Restore, Switched, "f--"},
		{"staged unpacked held, staged unpacked held", Restore, Switching, "ss"},
		{"staged unpacked, staged unpacked held", Restore, Switched, "fs"},
		{"staged ran aborting, staged ran", Restore, Switching, "ff"},
		{"old noted, successor", 0, None, ""},
		{"old noted, ancestor", Restore, Switching, "oo"},

		{"etcd built, etcd", 0, Preparing, ""},
		{"etcd adopting, etcd", Adoption, Switching, ""},
		{"adopting moved ran, adopting moved ran", Adoption, Switching, ""},
		{"adopting moved, bare", Adoption, Disrupted, ""},
		{"adopting moved, etcd", Adoption, Disrupted, ""},
		{"adopting moved etcd", Adoption, Disrupted, ""},
		{"done moved, adopting moved, bare", Adoption, Switched, ""},
		{"done, done, bare", 0, None, ""},
		{"done in-place, etcd", Adoption, Switching, ""},
		{"done old noted", Restore, Switching, "o"},
		{"done returning, done, etcd", Return, Switching, ""},
		{"done returning, bare", Return, Disrupted, ""},
	} {
		hosts := hostsOf(c.hosts)
		got, stages := Of(hosts), ""
		for _, h := range hosts {
			if got.Operation == Restore {
				stages += map[Stage]string{Empty: "-", Former: "o", Staged: "s", Founded: "f"}[got.StageOf(h.Facts)]
			}
		}
		if !got.Is(c.operation, c.phase) || stages != c.stages {
			t.Errorf("%s: operation %d, phase %d, stages %q; want %d, %d, %q", c.hosts, got.Operation,
				got.Phase, stages, c.operation, c.phase, c.stages)
		}
	}
}
