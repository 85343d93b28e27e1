package replica

import (
	"bytes"
	"fmt"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"

	"muster/kvserver/internal/replica/internal/compressed"
	"muster/kvserver/internal/replica/internal/raftlog"
	"muster/kvserver/internal/store/machine"
	"muster/kvserver/test/support/testlog"
)

var compressible = strings.Repeat("value ", 500)

func compressLog(config *Config) { config.CompressLog = true }

// compressedEntries reads the log of a stopped member as an earlier release does.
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
	if compressedEntries(t, c.members[back].config.Dir) == 0 {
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
	if n := compressedEntries(t, c.members[back].config.Dir); n > 0 {
		t.Errorf("the member without compression has %d compressed entries", n)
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

func TestEveryCrashPointOfDecompression(t *testing.T) {
	const keys = 20
	testlog.SmallSegments(t)
	c := newCluster(t, 1, compressLog, func(config *Config) {
		config.Logger = slog.New(slog.DiscardHandler)
	})
	m := c.members[0]
	recorder := record(t, &m.config)
	c.start(0)
	c.awaitReady(0)
	for i := range keys {
		c.put(0, fmt.Sprint("k", i), compressible)
	}
	stopped := &local{config: m.config, logger: m.config.Logger, ctx: t.Context()}
	c.stop(0)
	identity, err := LoadIdentity(m.config.Dir)
	if err != nil {
		t.Fatal(err)
	}
	begin := recorder.Len()
	stopped.identity, stopped.config.CompressLog = *identity, false
	if err := stopped.convertLog(filepath.Join(m.config.Dir, "log"), 0); err != nil {
		t.Fatal(err)
	}

	random := seededRandom(t)
	m.config.disk, m.config.files, m.config.CompressLog = nil, nil, false
	for replay := recorder.Replay(); replay.Next(); {
		if replay.At() < begin {
			continue
		}
		for _, kind := range kindsAt(5 * replay.At()) { // at least one at each point
			dir, at := t.TempDir(), fmt.Sprintf("%v at crash point %d", kind, replay.At())
			if err := replay.Write(dir, kind, random); err != nil {
				t.Fatal(err)
			}
			m.config.Dir = filepath.Join(dir, "m0")
			if err := c.tryStart(0); err != nil {
				t.Fatalf("%s: %v", at, err)
			}
			c.awaitReady(0)
			for i := range keys {
				if m.value(fmt.Sprint("k", i)) != compressible {
					t.Fatalf("%s: key %d is lost", at, i)
				}
			}
			c.stop(0)
			if identity, err := LoadIdentity(m.config.Dir); err != nil || identity.Format != identityFormat || compressedEntries(t, m.config.Dir) > 0 {
				t.Fatalf("%s: an earlier release cannot open the data: %v", at, err)
			}
			os.RemoveAll(dir)
		}
	}
}
