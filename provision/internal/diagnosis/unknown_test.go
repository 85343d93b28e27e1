package diagnosis

import (
	"strings"
	"testing"
	"time"

	"muster/provision/base/reading"
)

func TestEverydayIncidents(t *testing.T) {
	const (
		all      = "prod is healthy: 3 of 3 members are up; tolerates 1 failure"
		troubled = "prod is available: 3 of 3 members are up; tolerates 1 failure"
		two      = "prod is degraded: 2 of 3 members are up; tolerates no failure"
		down     = "prod is unavailable: NO QUORUM, writes fail"
		noSSH    = "a host-unreachable: status (machine); b host-unreachable: status (machine); c host-unreachable: status (machine)"
	)
	fast, hangs := on("ab", syncs(time.Millisecond)), func(h *machine) { h.condition.DiskPending = 9 * time.Second }
	for name, c := range map[string]struct {
		seen     Evidence
		verdict  string
		health   Health // of the last host
		findings string
	}{
		"healthy":          {after(3), all, Healthy, ""},
		"one member":       {after(1), "prod is healthy: 1 of 1 members is up; tolerates no failure", Healthy, ""},
		"stopped":          {after(3, on("c", stops)), two, Failing, "c member-stopped: apply"},
		"two stopped":      {after(3, on("a", waits), on("bc", stops)), down, Failing, "b member-stopped: apply; c member-stopped: apply"},
		"away and stopped": {after(3, on("a", vanishes), on("b", waits), on("c", stops)), down, Failing, "c member-stopped: apply; a host-unreachable: status (machine)"},
		"emptied, and a closed route": {after(3, on("c", empties), on("a", func(h *machine) { fail(&h.OwnRoute) })),
			two + "; some checks were not possible", Failing,
			"a not-read: status (inspection); c member-emptied: replace c"},
		"silent": {after(3, on("c", silent)),
			"prod is available: 2 of 3 members are up; tolerates no failure; c is unreachable; some checks were not possible", HealthUnknown,
			"c not-read: logs c (inspection)"},
		"silent, but it votes": {after(3, on("c", silent), on("c", lastHeard(0, 0))), troubled, HealthUnknown,
			"c member-failing: logs c (inspection)"},
		"lost to the leader": {after(3, on("c", vanishes), on("c", lastHeard(time.Minute, 0))), two, Failing,
			"c host-unreachable: status (machine)"},
		"no SSH": {after(3, on("abc", refusesSSH)), troubled + "; the hosts were not examined", Healthy, noSSH},
		"no route at all": {after(3, on("abc", vanishes)), "UNKNOWN whether prod is available: a, b, c are unreachable", HealthUnknown,
			"cluster host-unreachable: status (machine)"},
		"the last copy may be in memory": {after(1, on("a", silent), on("a", func(h *machine) { h.HasData = false })),
			"UNKNOWN whether prod is available: a is unreachable", HealthUnknown,
			"cluster not-read: status (machine); a not-read: status (inspection) warning"},
		"snapshots not read": {after(3, on("a", waits), on("bc", empties), on("b", func(h *machine) { fail(&h.Scheduled) })), down, Failing,
			"cluster majority-lost: recover (inspection) blocks"},
		"busy disk":          {after(3, fast, on("c", syncs(20*time.Millisecond))), all, Healthy, ""},
		"slow disk":          {after(3, fast, on("c", syncs(30*time.Millisecond))), all, Degraded, "c slow-disk: doctor (disk) warning"},
		"equally slow disks": {after(3, on("abc", syncs(30*time.Millisecond))), all, Healthy, ""},
		"hanging disk":       {after(3, on("c", waits), on("c", hangs)), two, Failing, "c disk-hangs: exec c -- dmesg (disk)"},
		"two hanging disks":  {after(3, on("bc", hangs)), down, Failing, "b disk-hangs: exec b -- dmesg (disk); c disk-hangs: exec c -- dmesg (disk)"},
		"lag":                {after(3, on("c", lastHeard(0, time.Minute))), all, Degraded, "c member-lags: doctor (inspection) warning"},
		"wrong data": {after(3, on("c", func(h *machine) { h.Hash = reading.Value("2") })),
			"prod is degraded: 3 of 3 members are up; tolerates no failure until c is repaired", Failing, "c data-differs: replace c"},
		"crash": {after(3, on("c", func(h *machine) { h.log.Crash = "oom-kill" })), all, Degraded,
			"c member-restarted: logs c (inspection) warning"},
		"elections": {after(3, on("c", func(h *machine) {
			h.condition.Now, h.condition.LeaderChanges = now,
				[]time.Time{now, now, now, now}
		})), all, Healthy, "cluster frequent-elections: doctor (inspection) warning"},
		"drop-in": {after(3, on("c", func(h *machine) { h.settings = Settings{Differences: []string{"x"}, DropIn: "override.conf"} })), all,
			Healthy,
			"c settings-differ: plan (inventory) warning"},
		"recover was killed": {after(3, alarm("CORRUPT", SealID), on("ab", func(h *machine) { h.HasData = false })),
			"WRITES ARE BLOCKED by the alarm CORRUPT: prod accepts only reads; 3 of 3 members are up; tolerates 1 failure", Failing,
			"cluster majority-lost: recover --from a blocks; cluster writes-blocked: ctl -- alarm disarm (inspection)"},
	} {
		found := Of(c.seen)
		verdict, health := VerdictOf("prod", c.seen, found).Text, MemberStates(c.seen, found)[len(c.seen.Hosts)-1].Health
		if got := summary(found); got != c.findings || verdict != c.verdict || health != c.health {
			t.Errorf("%s:\n got %s | %s | %s\nwant %s | %s | %s", name, verdict, health, got, c.verdict, c.health, c.findings)
		}
	}
}

func TestAllow(t *testing.T) {
	stranger := unlisted("d", false)
	for name, c := range map[string]struct {
		action  Action
		names   string
		seen    Evidence
		allowed bool
	}{
		"one of three":                 {Restart, "a", after(3), true},
		"two of three":                 {Restart, "ab", after(3), false},
		"beside a silent member":       {Restart, "a", after(3, on("c", silent)), false},
		"beside a host that is away":   {Restart, "a", after(3, on("c", vanishes)), false},
		"the silent member":            {Reconfigure, "c", after(3, on("c", silent)), true},
		"all are silent":               {Reconfigure, "abc", after(3, on("abc", silent)), false},
		"none has a leader":            {Reconfigure, "abc", after(3, on("abc", waits)), true},
		"silent without a quorum":      {Reconfigure, "abc", after(3, on("ab", exits()), on("c", silent)), true},
		"the only member":              {Restart, "a", after(1), true},
		"the only member, no rollback": {Reconfigure, "a", after(1, on("a", silent)), false},
		"a dropped member":             {Prune, "e", after(3, stranger), true},
		"a member of a colleague":      {Prune, "d", after(3, stranger), false},
		"without a minority":           {LeaveOut, "ab", after(5), true},
		"without half":                 {LeaveOut, "ab", after(4), false},
		"first installation":           {LeaveOut, "a", after(3, on("abc", isNew)), false},
		"heal without the state file":  {Heal, "a", after(3, func(o *scenario) { fail(&o.Ledger) }), false},
		"heal with a host away":        {Heal, "a", after(5, on("e", vanishes)), true},
		"recover what serves":          {Salvage, "", after(3), false},
		"recover what is unknown":      {Salvage, "", after(3, on("abc", silent)), true},
	} {
		if err := Allow(Operation{Action: c.action, Names: strings.Split(c.names, "")}, c.seen); (err == nil) != c.allowed {
			t.Errorf("%s: %v", name, err)
		}
	}
}
