package diagnosis

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"muster/kvserver/report"
	"muster/provision/archive"
	"muster/provision/base/reading"
)

var now = time.Date(2026, 12, 18, 14, 0, 0, 0, time.UTC)

// upTo returns the lineage of a cluster with one term, in which each entry is a write.
func upTo(revision int64) report.Lineage {
	return report.Lineage{ID: 1, Terms: []report.Term{{Number: 2, ID: 2, First: 1, Last: uint64(revision), Revision: revision}}}
}

func text(l report.Lineage) string {
	encoded, _ := l.MarshalText()
	return string(encoded)
}

func spanOf(name string, l report.Lineage) archive.Span {
	return archive.Span{Cluster: "c1", History: name, Index: l.Tip().Last, Revision: l.Tip().Revision, Lineage: text(l)}
}

func has(memberFile string) func(*machine) {
	return func(h *machine) { exits()(h); h.MemberFile = memberFile }
}

func forks(own, common int) func(*machine) {
	return has(fmt.Sprintf(`{"diverged": {"own": {"revision": %d}, "commonRevision": %d}}`, own, common))
}

func losesSnapshots(b *Backup) { b.Spans[0].Remains = true }

func summary(all Findings) string {
	var lines []string
	for _, f := range all {
		line := fmt.Sprintf("%s %s: %s", f.Where, f.Code, strings.TrimPrefix(f.Next.String(), "muster "))
		if f.Needs != "" {
			line += " (" + string(f.Needs) + ")"
		}
		if f.Warning {
			line += " warning"
		}
		if f.Blocks {
			line += " blocks"
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "; ")
}

func TestFindings(t *testing.T) {
	const damage = "error: /data/member.json: the file is damaged: its checksum does not match (reason=damaged)"
	yesterday := now.AddDate(0, 0, -1)
	expire := func(h *machine) { waits(h); h.CertificatesExpire = yesterday }
	move := func(h *machine) { h.PeerURL = "https://moved-" + h.Name }
	oldUnit := func(h *machine) {
		exits("error: bind: cannot assign requested address")(h)
		h.InstalledPeerURL = "https://old-" + h.Name
	}
	restored := func(h *machine) { waits(h); h.ClusterID, h.MemberFile, h.Replaces = "c2", "", []string{"c1"} }
	for name, c := range map[string]struct {
		size      int
		accidents []accident
		want      string
	}{
		"healthy":         {3, nil, ""},
		"never installed": {3, []accident{on("abc", isNew), forgets}, "cluster not-installed: apply"},
		"one host down":   {3, []accident{on("c", vanishes)}, "c host-unreachable: status (machine)"},
		"two hosts down": {3, []accident{on("a", waits), on("bc", vanishes)},
			"b host-unreachable: status (machine); c host-unreachable: status (machine); cluster majority-lost: status (machine)"},
		"stopped":             {3, []accident{on("c", stops)}, "c member-stopped: apply"},
		"stopped and emptied": {3, []accident{on("a", waits), on("b", stops), on("c", empties)}, "b member-stopped: exec b -- start; c member-emptied: replace c (earlier-fix)"},
		"two of five lost":    {5, []accident{on("b", empties), on("c", isNew)}, "b member-emptied: replace b c; c member-emptied: replace b c"},
		"a host is added": {3, []accident{func(o *scenario) {
			o.machines = append(o.machines, machine{Host: Host{Name: "d"}})
			hasNoProcess(&o.machines[3])
		}}, "cluster members-differ: apply"},

		"damaged": {
			3, []accident{on("c", exits("Started", damage, "hint: replace this member", "Main process exited"))}, "c member-damaged: replace c",
		},
		"damaged, in the log": {3, []accident{
			on("c", exits(`{"level":"error","msg":"stopped","error":"the data of this member is corrupt: it differs (reason=damaged)"}`)),
		}, "c member-damaged: replace c"},
		"stopped by a person":      {3, []accident{on("c", exits(damage)), on("c", stops)}, "c member-stopped: apply"},
		"exits for another reason": {3, []accident{on("c", exits(damage, "Started", "error: bind: address already in use"))}, "c member-failing: logs c (inspection)"},
		"has run since":            {3, []accident{on("c", exits(damage, "ready to serve client requests"))}, "c member-failing: logs c (inspection)"},
		"cloned":                   {3, []accident{on("c", has(`{"name": "a"}`))}, "c member-foreign: replace c"},
		"of a replaced cluster":    {3, []accident{on("c", has(`{"replaced": true}`))}, "c member-foreign: replace c"},
		"disk not mounted": {3, []accident{on("c", empties), on("c", func(h *machine) { h.MissingMount = "/data" })},
			"c disk-unmounted: status (disk)"},

		"majority emptied":  {3, []accident{on("a", waits), on("bc", empties)}, "cluster majority-lost: recover blocks"},
		"majority replaced": {3, []accident{on("a", waits), on("bc", isNew)}, "cluster majority-lost: recover blocks"},
		"one emptied, one down": {3, []accident{on("a", waits), on("b", empties), on("c", vanishes)},
			"c host-unreachable: status (machine); cluster majority-lost: status (machine)"},
		"only member emptied":   {1, []accident{on("a", empties)}, "cluster data-lost: restore FILE (snapshot) blocks"},
		"all lost, with backup": {3, []accident{on("abc", isNew), backup(func(*Backup) {})}, "cluster data-lost: restore blocks"},
		"only a clone is left":  {3, []accident{on("ab", empties), on("c", has(`{"cluster": "c1", "name": "a"}`))}, "cluster majority-lost: recover blocks"},
		"all lost, store down": {3, []accident{on("abc", empties), backup(func(*Backup) {}), storeIsDown},
			"cluster data-lost: restore (backup-store) blocks"},
		"majority emptied, store down": {3, []accident{on("a", waits), on("bc", empties), backup(func(*Backup) {}), storeIsDown},
			"cluster majority-lost: recover (backup-store) blocks"},
		"majority moved, store down": {3, []accident{on("abc", waits), on("bc", move), backup(func(*Backup) {}), storeIsDown},
			"cluster address-changed: recover (backup-store) blocks"},
		"all lost, backup unusable": {3, []accident{on("abc", empties), backup(func(b *Backup) { b.Spans = nil }), saves("s.db")},
			"cluster data-lost: restore s.db blocks"},
		"all lost, backup without snapshot": {3, []accident{on("abc", isNew), backup(losesSnapshots), forgets},
			"cluster data-lost: restore FILE (snapshot) blocks"},
		"reset, backup without snapshot": {3, []accident{on("abc", isNew), backup(losesSnapshots), forgets,
			func(o *scenario) { o.ledger.Deleted = now }}, "cluster not-installed: apply"},
		"created again beside a backup without snapshot": {1, []accident{backup(losesSnapshots), forgets,
			on("a", func(h *machine) { h.history.Lineage.ID = 2 })}, ""},
		"all lost, with snapshot": {1, []accident{on("a", empties), saves("my backups/s.db")},
			"cluster data-lost: restore 'my backups/s.db' blocks"},
		"restore interrupted": {3, []accident{on("abc", empties), on("a", func(h *machine) { h.Interrupted = Command{Verb: Restore} })},
			"cluster interrupted: restore"},

		"both sides have writes": {3, []accident{on("c", forks(80, 70))}, "c history-differs: recover --from c (choice) blocks"},
		"only the stopped side":  {3, []accident{on("c", forks(120, 100))}, "c history-differs: recover --from c blocks"},
		"only the cluster":       {3, []accident{on("c", forks(70, 70))}, "c member-foreign: replace c"},
		"two timelines serve": {3, []accident{on("c", func(h *machine) { h.history.Lineage.ID = 2 })},
			"cluster history-differs: recover --from a (choice) blocks"},
		"set back":               {1, []accident{on("a", setBackTo(50))}, "cluster set-back: recover --from a (choice) blocks"},
		"set back, nothing lost": {1, []accident{on("a", setBackTo(90))}, ""},
		"set back, store down": {1, []accident{
			on("a", setBackTo(50)),
			backup(func(b *Backup) { b.Complete, b.Failed = time.Time{}, true }), storeIsDown,
		}, "cluster set-back: status (backup-store) blocks; cluster backup-broken: logs (backup-store)"},
		"set back, by the backup": {1, []accident{on("a", setBackTo(87)), backup(func(b *Backup) { b.Missing = 3 })}, "cluster set-back: restore --history c1 (choice) blocks"},
		"images from different moments": {3, []accident{on("ab", setBackTo(50)), on("c", forks(60, 50)), on("c", holds(upTo(60))), backup(func(*Backup) {})},
			"c history-differs: restore --history c1 (choice) blocks"},
		"the backup is ahead of the last copy": {3, []accident{on("a", waits), on("a", holds(upTo(60))), on("bc", empties), backup(func(*Backup) {})},
			"cluster majority-lost: restore --history c1 blocks"},
		"no store can be opened": {1, []accident{on("a", exits(damage)),
			on("a", func(h *machine) { h.Data = reading.Value(Data{Found: &report.Data{Problem: "open the store"}}) })},
			"cluster data-lost: restore FILE (snapshot) blocks"},
		"emptied while it runs": {3, []accident{on("c", func(h *machine) { h.GuardRefuses = true })}, "c member-emptied: replace c"},
		"all emptied while they run": {3, []accident{on("abc", func(h *machine) { h.HasData = false })},
			"cluster majority-lost: recover --from a blocks"},
		"an old inventory": {3, []accident{on("c", empties), unlisted("c", true)},
			"cluster members-differ: status (inventory) blocks"},
		"set back before a restore": {1, []accident{func(o *scenario) { o.ledger.ClusterID, o.ledger.Replaced = "c2", []string{"c1"} }},
			"cluster set-back: recover --from a (choice) blocks"},
		"created again elsewhere": {1, []accident{on("a", func(h *machine) { h.history.Lineage.ID, h.answer.View.Revision = 2, 5 })}, ""},
		"keys differ":             {3, []accident{on("a", func(h *machine) { h.Hash = reading.Value("2") })}, "a data-differs: replace a"},
		"damaged value":           {3, []accident{on("a", func(h *machine) { h.condition.Damage = "k" })}, "a data-differs: replace a"},
		"damaged value, alone": {1, []accident{on("a", func(h *machine) { h.condition.Damage = "k" })},
			"a data-differs: status (inspection)"},
		"keys differ, no majority": {2, []accident{on("a", func(h *machine) { h.Hash = reading.Value("2") })},
			"cluster data-differs: recover --from a (choice) blocks"},
		"keys not compared": {3, []accident{on("b", func(h *machine) { fail(&h.Hash) })}, "b not-compared: status (inspection)"},
		"left behind": {1, []accident{func(o *scenario) {
			o.Former = []FormerMember{{"b", "https://b", "c0",
				reading.Value(true)}}
		}}, "cluster left-behind: status (shutdown)"},

		"CORRUPT": {3, []accident{alarm("CORRUPT", 0xb)}, "b data-differs: replace b"},
		"quota full": {3, []accident{alarm("NOSPACE", 0xb),
			on("abc", func(h *machine) { h.answer.View.DBInUse = h.answer.View.Quota })}, "b no-space: ctl -- alarm disarm (quota)"},
		"quota at 79 %": {3, []accident{on("abc", func(h *machine) { h.answer.View.DBInUse, h.answer.View.Quota = 799, 1000 })}, ""},
		"quota at 80 %": {3, []accident{on("abc", func(h *machine) { h.answer.View.DBInUse, h.answer.View.Quota = 800, 1000 })},
			"cluster quota-almost-full: status (quota) warning"},
		"etcd with free pages": {3, []accident{alarm("NOSPACE", 0xb), on("c", etcdFile(100))}, "b no-space: ctl -- defrag --command-timeout=30m"},
		"etcd's file at 90 %":  {3, []accident{on("c", etcdFile(90))}, "cluster quota-almost-full: status (quota) warning"},
		"slow majority": {3, []accident{on("abc", func(h *machine) { h.answer.QuorumTime = 470 * time.Millisecond })},
			"cluster slow-network: doctor (network) warning"},
		"between crashes":  {3, []accident{on("c", func(h *machine) { h.log.Run.Crashes = 3 })}, "c member-restarted: logs c (inspection)"},
		"space again":      {3, []accident{alarm("NOSPACE", 0xb)}, "b no-space: ctl -- alarm disarm"},
		"disk almost full": {3, []accident{on("b", func(h *machine) { h.Free = 1 << 20 })}, "b disk-full: status (disk-space) warning"},
		"disk full and emptied": {1, []accident{on("a", empties), on("a", func(h *machine) { h.Free = 0 })},
			"a disk-full: status (disk-space); cluster data-lost: restore FILE (snapshot) blocks"},
		"unmounted during a restore": {1,
			[]accident{on("a", empties), on("a", func(h *machine) { h.MissingMount, h.Interrupted = "/data", Command{Verb: Restore} })},
			"a disk-unmounted: status (disk); cluster interrupted: restore"},
		"disk full": {3, []accident{on("b", exits("error: no space left on device")), on("b", func(h *machine) { h.Free = 0 })},
			"b disk-full: status (disk-space)"},

		"expired": {3, []accident{on("abc", expire)}, "cluster certificates-expired: certs renew"},
		"expired on the workstation": {3, []accident{certificates(func(w *CertificateDir) { w.ClientExpires = yesterday })},
			"cluster certificates-expired: certs renew"},
		"expired, no CA key": {3, []accident{on("abc", expire), certificates(func(w *CertificateDir) { w.CanSign = false })},
			"cluster certificates-expired: certs rotate-ca"},
		"expired and stopped": {1, []accident{on("a", expire), on("a", stops)},
			"a member-stopped: apply; cluster certificates-expired: certs renew"},
		"emptied, no CA key": {3, []accident{on("c", empties), certificates(func(w *CertificateDir) { w.NeedsKey = true })},
			"cluster ca-key-missing: certs rotate-ca; c member-emptied: replace c"},
		"CA expired": {3, []accident{on("abc", expire), certificates(func(w *CertificateDir) { w.CAExpires = yesterday })},
			"cluster certificates-expired: certs rotate-ca"},
		"pki missing": {3, []accident{func(o *scenario) { fail(&o.Certificates) }}, "cluster pki-missing: certs recover"},
		"pki outdated": {3, []accident{certificates(func(w *CertificateDir) { w.CAs = []string{"old"} })},
			"cluster pki-outdated: certs recover (pki)"},
		"pki from the middle of a rotation": {3, []accident{on("abc", waits), func(o *scenario) {
			o.voters, o.dir.Outdated, o.dir.OutdatedHint = nil, "pki is outdated", "git pull, or run muster certs recover"
		}}, "cluster pki-outdated: certs recover (pki)"},

		"one new address":   {3, []accident{on("c", move)}, "c address-changed: apply"},
		"all addresses new": {3, []accident{on("abc", exits()), on("abc", move)}, "cluster address-changed: recover blocks"},
		"address gone":      {3, []accident{on("c", exits("error: bind: cannot assign requested address"))}, "c address-changed: status (inventory)"},
		"port closed":       {3, []accident{on("c", waits), on("a", closed(Route{}, "c"))}, "a -> c port-closed: status (network)"},
		"clock":             {3, []accident{on("c", func(h *machine) { h.Clock.Offset = time.Hour })}, "c clock-differs: status (clock) warning"},

		"move interrupted before the reload": {1,
			[]accident{on("a", exits("error: bind: cannot assign requested address")), on("a", func(h *machine) { h.NeedsReload = true })},
			"a member-failing: apply"},
		"set back to before a move": {3, []accident{on("c", oldUnit)}, "c address-changed: apply"},
		"majority set back to before a recovery at new addresses": {3, []accident{on("a", restored), on("bc", oldUnit)},
			"cluster address-changed: recover blocks"},

		"backup complete":         {3, []accident{backup(func(*Backup) {})}, ""},
		"backup not verified yet": {3, []accident{backup(func(b *Backup) { b.Verified = time.Time{} })}, ""},
		"backup just started":     {3, []accident{backup(func(b *Backup) { b.Complete, b.Started = time.Time{}, now })}, ""},
		"backup fails at once": {3, []accident{backup(func(b *Backup) { b.Complete, b.Started, b.Failed = time.Time{}, now, true })},
			"cluster backup-broken: logs (backup-store)"},
		"backup never complete": {3, []accident{backup(func(b *Backup) { b.Complete = time.Time{} })},
			"cluster backup-broken: logs (backup-store)"},
		"backup late": {3, []accident{backup(func(b *Backup) { b.Complete = now.Add(-time.Hour) })},
			"cluster backup-broken: logs (backup-store)"},
		"backup failed once": {3, []accident{backup(func(b *Backup) { b.Error = "full" })},
			"cluster backup-broken: logs (backup-store) warning"},
		"rare backup on time": {3, []accident{backup(func(b *Backup) { b.Every, b.Complete = time.Hour, now.Add(-time.Hour) })}, ""},
		"rare backup late": {3, []accident{backup(func(b *Backup) { b.Every, b.Complete = time.Hour, now.Add(-3*time.Hour) })},
			"cluster backup-broken: logs (backup-store)"},
		"backup repaired": {3, []accident{backup(func(b *Backup) { b.ObjectLost = now.Add(-time.Hour) })},
			"cluster backup-broken: logs (backup-store) warning"},
		"backup not pruned": {3, []accident{backup(func(b *Backup) { b.PruneFailed = true })},
			"cluster backup-broken: logs (backup-store) warning"},
		"backup without snapshot": {3, []accident{backup(func(b *Backup) { b.SnapshotFailed = true })},
			"cluster backup-broken: logs (backup-store) warning"},
		"backup damaged": {3, []accident{backup(func(b *Backup) { b.Damaged = true })}, "cluster backup-broken: logs (backup-store)"},
		"backup verified long ago": {3, []accident{backup(func(b *Backup) { b.Verified = now.Add(-100 * time.Hour) })},
			"cluster backup-broken: logs (backup-store) warning"},
		"snapshot sent":         {3, []accident{sent(90*time.Minute, "")}, ""},
		"upload failed":         {3, []accident{sent(90*time.Minute, "403")}, "cluster backup-broken: apply (backup-store) warning"},
		"upload fails for long": {3, []accident{sent(3*time.Hour, "403")}, "cluster backup-broken: apply (backup-store)"},
		"no upload was tried":   {3, []accident{sent(3*time.Hour, "")}, "cluster backup-broken: apply"},
		"scheduled snapshot failed": {3, []accident{on("b", func(h *machine) { h.SnapshotLog = reading.Value("journalctl") })},
			"b backup-broken: exec b -- journalctl (inspection)"},
	} {
		found := Of(after(c.size, c.accidents...))
		if got := summary(found); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, c.want)
		}
		for _, f := range found {
			if f.What == "" || f.Remedy == "" || f.Needs == "" && !strings.Contains(f.Remedy, f.Next.String()) {
				t.Errorf("%s: the finding lacks its cause or its fix: %+v", name, f)
			}
		}
	}
}
