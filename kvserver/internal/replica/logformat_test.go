package replica

import (
	"bytes"
	"fmt"
	"math"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"

	"muster/kvserver/internal/replica/internal/compressed"
	"muster/kvserver/internal/replica/internal/raftlog"
	"muster/kvserver/internal/store/machine"
)

var compressible = strings.Repeat("value ", 500)

func compressLog(config *Config) { config.CompressLog = true }

// compressedEntries reads the log of a stopped member without expanding its entries.
func compressedEntries(t *testing.T, dir string) (count int) {
	t.Helper()
	log, err := wal.Open(filepath.Join(dir, "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	first, _ := log.FirstIndex()
	last, _ := log.LastIndex()
	for index := first; index <= last; index++ {
		var entry raft.Log
		if err := log.GetLog(index, &entry); err != nil {
			t.Fatal(err)
		}
		if _, _, err := machine.DecodeBatch(entry.Data); err != nil && entry.Type == raft.LogCommand {
			count++
		}
	}
	if identity, err := LoadIdentity(dir); err != nil || count > 0 && identity.Format == identityFormat {
		t.Fatalf("%s has %d compressed entries and the identity %+v: %v", dir, count, identity, err)
	}
	return count
}

func TestOnlyMembersThatAgreeGetCompressedEntries(t *testing.T) {
	c := startCluster(t, 3, compressLog)
	write := func() {
		for i := range 30 {
			c.put(i%3, fmt.Sprint("k", i), compressible)
		}
		for i := range c.members {
			c.linearize(i)
		}
	}
	write()
	back := c.follower()
	c.stop(back)
	before := compressedEntries(t, c.members[back].config.Dir)
	if before == 0 {
		t.Error("the follower has no compressed entry")
	}
	for range 2 * recentEntries { // the leader reads most of them from its disk
		c.put(c.leader(), "missed", compressible)
	}
	c.members[back].config.CompressLog = false
	c.start(back)
	c.awaitReady(back)
	write()
	if m := c.members[back]; m.value("missed") != compressible || len(m.Conflicts()) > 0 {
		t.Errorf("the member has the value %.20q, and differs from %x", m.value("missed"), m.Conflicts())
	}
	c.stop(back)
	if n := compressedEntries(t, c.members[back].config.Dir); n != before {
		t.Errorf("the member without compression has %d compressed entries, and had %d", n, before)
	}
}

// The follower has never agreed to compressed entries, and gets them from the disk of a leader that no longer compresses.
func TestLeaderWithoutCompressionSendsItsOldEntriesPlain(t *testing.T) {
	c := startCluster(t, 3, compressLog)
	leader, behind := c.leader(), c.follower()
	other := 3 - leader - behind
	c.stop(behind)
	before := compressedEntries(t, c.members[behind].config.Dir)
	const keys = 2 * recentEntries
	for i := range keys {
		c.put(leader, fmt.Sprint("k", i), compressible)
	}
	c.stop(leader)
	c.stop(other)
	if n := compressedEntries(t, c.members[leader].config.Dir); n < keys {
		t.Fatalf("the leader has only %d compressed entries", n)
	}
	for _, i := range []int{leader, behind} { // only the former leader has the log to win
		c.members[i].config.CompressLog = false
		c.start(i)
	}
	c.awaitReady(behind)
	c.put(behind, "later", compressible)
	c.linearize(behind)
	for i := range keys {
		if c.members[behind].value(fmt.Sprint("k", i)) != compressible {
			t.Fatalf("key %d is lost", i)
		}
	}
	c.stop(behind)
	if n := compressedEntries(t, c.members[behind].config.Dir); n != before {
		t.Errorf("the follower has %d compressed entries, and had %d", n, before)
	}
}

func TestCompressedLogIsReadAsPlainEntries(t *testing.T) {
	c := startCluster(t, 1, compressLog)
	m := c.members[0]
	c.put(0, "key", compressible)
	forBackup, err := m.Committed(1, math.MaxInt)
	if err != nil {
		t.Fatal(err)
	}
	last := forBackup[len(forBackup)-1]
	if !bytes.Contains(last.Data, []byte(compressible)) {
		t.Error("the continuous backup gets a compressed entry")
	}
	var forRaft raft.Log
	if err := (raftlog.Checked{Log: m.log}).GetLog(last.Index, &forRaft); err != nil || len(forRaft.Data) >= len(last.Data) {
		t.Errorf("raft gets %d of %d bytes, so a follower that catches up gets plain entries: %v", len(forRaft.Data), len(last.Data), err)
	}
	last.Data = compressed.Batch(last.Data)
	if m.history.contradiction([]*raft.Log{last}) != nil {
		t.Error("an entry that arrives again in its other form contradicts the log")
	}
	applied := m.Lineage().Tip()
	c.stop(0)
	_, salvaged, err := InspectReplayed(m.config.Dir, filepath.Join(t.TempDir(), "copy"), m.config.Logger)
	if err != nil || salvaged.Tip() != applied {
		t.Errorf("salvaged %+v, applied %+v: %v", salvaged.Tip(), applied, err)
	}
}
