package provision

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"muster/kvserver/test/support/randomtest"
	"muster/provision/archive"
	"muster/provision/base/reading"
	"muster/provision/hint"
	"muster/provision/internal/catalog"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/workstation"
	"muster/provision/inventory"
)

const bucket = "s3://backups/prod"

// lostCluster is the last of several clusters on the same hosts, all of whose members have lost their data.
type lostCluster struct {
	diagnosis.Evidence
	random *rand.Rand
	// clocks are the offsets of the hosts.
	clocks []time.Duration
	record diagnosis.Facts
	ledger workstation.Ledger
	// own are the snapshots of the last cluster in the places that can be read, the oldest first.
	own      []catalog.Entry
	revision int64
}

func newLostCluster(random *rand.Rand) *lostCluster {
	c := &lostCluster{random: random}
	c.Now, c.Snapshots = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC), reading.Value([]catalog.Entry{})
	for i := range 1 + 2*random.IntN(2) {
		h := diagnosis.Host{Name: fmt.Sprint("host-", i), PeerURL: fmt.Sprintf("https://host-%d:2380", i)}
		h.Member = reading.Without[diagnosis.Answer](reading.Absent("no process listens"))
		h.Data, h.Scheduled = reading.Value(diagnosis.Data{}), reading.Value([]catalog.Entry{})
		if random.IntN(8) == 0 {
			h.Scheduled = reading.Without[[]catalog.Entry](syscall.EIO)
		}
		c.Hosts, c.clocks = append(c.Hosts, h), append(c.clocks, time.Duration(random.IntN(41)-20)*time.Minute)
	}
	if random.IntN(3) == 0 {
		c.Setup.BackupTo, c.Store = bucket, reading.Value([]archive.Span{})
	}
	for i := range 1 + random.IntN(3) {
		c.create(fmt.Sprint("c", i))
		c.run()
	}
	for i := range c.Hosts {
		c.Hosts[i].Facts = reading.Value(c.record)
	}
	c.chooseCheckout()
	c.Ledger = reading.Value(c.ledger)
	return c
}

// create begins a cluster by a restore, after a reset, or after a reset by a release that reuses the ID.
func (c *lostCluster) create(id string) {
	c.Now = c.Now.Add(time.Hour + time.Duration(c.random.IntN(1e9)))
	last, ledger := c.record, &c.ledger
	c.record = diagnosis.Facts{ClusterID: id, MemberID: "m", Joined: c.Now, Installed: true}
	switch how := c.random.IntN(3); {
	case last.ClusterID == "":
	case how == 0 || c.Setup.BackupTo != "": // after a reset, restore asks which timeline is meant
		c.record.Replaces = append(last.Replaces, last.ClusterID)
		if windows := c.Store.OrZero(); len(windows) > 0 {
			windows[len(windows)-1].Replaced = c.Now
		}
	case how == 1:
		c.record.ClusterID = last.ClusterID
	}
	if last.ClusterID != "" && last.ClusterID != c.record.ClusterID {
		ledger.Replaced = append(ledger.Replaced, last.ClusterID)
	}
	ledger.ClusterID, ledger.Since = c.record.ClusterID, c.Now.Truncate(time.Second)
	c.own, c.revision = nil, 2+c.random.Int64N(100)
}

func (c *lostCluster) run() {
	c.Now = c.Now.Add(time.Hour)
	for range c.random.IntN(6) {
		c.Now, c.revision = c.Now.Add(time.Duration(1+c.random.IntN(30))*time.Minute), c.revision+c.random.Int64N(3)
		e := catalog.Entry{Name: fmt.Sprintf("/backups/%d.db", c.Now.Unix()), Time: c.Now.Truncate(time.Second)}
		e.Cluster, e.Revision = c.record.ClusterID, c.revision
		place := &c.Snapshots
		if i := c.random.IntN(len(c.Hosts) + 1); i < len(c.Hosts) {
			place, e.Name, e.Time = &c.Hosts[i].Scheduled, c.Hosts[i].Name+":"+e.Name, e.Time.Add(c.clocks[i])
		}
		if listed, ok := place.Get(); ok {
			*place, c.own = reading.Value(append(listed, e)), append(c.own, e)
		}
	}
	if c.Setup.BackupTo != "" {
		c.revision++
		id := c.record.ClusterID
		c.Store = reading.Value(append(c.Store.OrZero(),
			archive.Span{Cluster: id, History: id + ".1", From: c.record.Joined, To: c.Now, Revision: c.revision}))
	}
}

func (c *lostCluster) chooseCheckout() {
	switch ledger := &c.ledger; c.random.IntN(4) {
	case 0: // the workstation that has seen all
		ledger.Reached = c.revision
	case 1: // it has first seen the cluster today
		ledger.Reached, ledger.Since = c.revision, c.Now
	case 2: // a fresh clone with the member list
		*ledger = workstation.Ledger{ClusterID: ledger.ClusterID, Since: ledger.Since}
	default:
		*ledger = workstation.Ledger{}
	}
}

func TestCommandsNameTheSameBackup(t *testing.T) {
	seed := randomtest.Seed(t)
	for i := range uint64(2000) {
		c := newLostCluster(rand.New(rand.NewPCG(seed, i)))
		seen := resultOf(c.Evidence)
		status, list := backupStatusOf(seen), listOf(seen)
		status.addNewest(seen)
		faults := c.checkSnapshots(seen, status, list)
		if c.Setup.BackupTo != "" {
			faults = append(faults, c.checkLocation(t, seen, status, list)...)
		}
		for _, h := range c.Hosts {
			isListed := slices.ContainsFunc(list.Unread, func(u UnreadPlace) bool { return u.Place == h.Name })
			if failed := h.Scheduled.Failed(); failed != isListed || failed != slices.Contains(status.Unread, h.Name) {
				faults = append(faults, fmt.Sprintf("status calls %q unknown, and list %v", status.Unread, list.Unread))
			}
		}
		if len(faults) > 0 {
			t.Fatalf("cluster %d: %s\nown: %+v\nrecord: %+v\nstate file: %+v", i, strings.Join(faults, "\n"), c.own, c.record, c.Ledger.OrZero())
		}
	}
}

func (c *lostCluster) checkSnapshots(seen *collector.Result, status *BackupStatus, list *Backups) (faults []string) {
	verified, err := list.NewestSnapshot()
	if len(c.own) == 0 {
		if err == nil || !status.OnHosts.IsZero() || !status.OnWorkstation.IsZero() {
			return []string{fmt.Sprintf("the cluster has no snapshot, but verify takes %q, and status has %+v", verified.Path, status)}
		}
		return nil
	}
	isNewest := func(e catalog.Entry) bool {
		return e.Name == verified.Path && e.Revision == c.own[len(c.own)-1].Revision
	}
	if !slices.ContainsFunc(c.own, isNewest) {
		return []string{fmt.Sprintf("verify takes %q of the list (%v)", verified.Path, err)}
	}
	if !verified.Time.Equal(status.OnHosts) && !verified.Time.Equal(status.OnWorkstation) {
		faults = append(faults, fmt.Sprintf("verify takes %s, but status has %+v", verified.Path, status))
	}
	if c.Setup.BackupTo != "" {
		return faults
	}
	command := "muster restore " + verified.Path
	if advice, _ := seen.Findings.Rebuild(); advice.Next.String() != command {
		faults = append(faults, fmt.Sprintf("verify takes %s, but status advises %q", verified.Path, advice.Next))
	}
	for _, e := range c.own {
		refusal := diagnosis.Allow(diagnosis.Operation{Action: diagnosis.GoBack, Snapshot: diagnosis.Restored{At: e.Position}}, seen.Evidence)
		if strings.Contains(hint.Of(refusal), command) != (e.Revision < verified.Revision) {
			faults = append(faults, fmt.Sprintf("verify takes %s, but the restore of %s says: %v (%s)", verified.Path, e.Name, refusal,
				hint.Of(refusal)))
		}
	}
	return faults
}

// checkLocation relies on the request that verify and restore make without an argument.
func (c *lostCluster) checkLocation(t *testing.T, seen *collector.Result, status *BackupStatus, list *Backups) (faults []string) {
	want := c.Store.OrZero()[len(c.Store.OrZero())-1]
	found, err := ArchiveRequest{}.resolve(t.Context(), &inventory.Cluster{}, Options{}, seen.Catalog().In(catalog.Location))
	if err != nil || len(found) != 1 || found[0].Window != want {
		faults = append(faults, fmt.Sprintf("verify and restore take %+v (%v)", found, err))
	}
	if listed := list.Spans[len(list.Spans)-1]; listed != want || list.ClusterID != want.Cluster {
		faults = append(faults, fmt.Sprintf("the list of cluster %s ends with %+v", list.ClusterID, listed))
	}
	advice, _ := seen.Findings.Rebuild()
	if !status.InLocation.Equal(want.To) || advice.Next.String() != "muster restore" || !strings.Contains(advice.Remedy, want.History) {
		faults = append(faults, fmt.Sprintf("status has %+v, and advises: %s", status, advice.Remedy))
	}
	return faults
}
