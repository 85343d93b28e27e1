//go:build linux

package drill

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// Variants of the accidents of hosts and their data.
const (
	staysOff           = "stays off"
	sameAddress        = "the next one has its address"
	newAddress         = "the next one has a new address"
	garbledIdentity    = "member.json is overwritten"
	garbledStore       = "the store is overwritten"
	deletedLog         = "the log is deleted"
	wholeMachine       = "the whole machine"
	inventoryCorrected = "the inventory is corrected"
)

// victims returns the machines of an accident that are not lost already.
func (e *episode) victims(a accident) (victims []*machine) {
	for _, i := range a.victims {
		if e.machines[i].lost == nil {
			victims = append(victims, e.machines[i])
		}
	}
	return victims
}

// whileOff turns the victims of an accident off, calls change, and starts them again.
func (e *episode) whileOff(a accident, change func(victims []*machine)) {
	victims := e.victims(a)
	var first, later []*machine
	for _, m := range e.machines {
		switch {
		case m.on() && slices.Contains(victims, m):
			first = append(first, m)
		case m.on() && a.victimsFirst:
			later = append(later, m)
		}
	}
	for _, m := range slices.Concat(later, first) {
		m.stop()
	}
	change(victims)
	for _, m := range first {
		m.start()
	}
	if len(later) == 0 {
		return
	}
	e.note("all hosts are off, and these start first")
	if serving := e.settle(first); a.writes {
		e.write(serving)
	}
	e.note("the other hosts start")
	for _, m := range later {
		m.start()
	}
}

func (e *episode) kill(a accident) {
	if a.variant != staysOff {
		e.whileOff(a, func([]*machine) {})
		return
	}
	for _, m := range e.victims(a) {
		m.stop()
	}
}

func (e *episode) destroy(a accident) {
	for _, m := range e.victims(a) {
		m.stop()
		m.lost = &loss{sameAddress: a.variant == sameAddress}
	}
}

func (e *episode) loseForNow(a accident) {
	var peers []string
	for _, m := range e.machines {
		peers = append(peers, m.address)
	}
	for _, m := range e.victims(a) {
		m.stop()
		m.lost = &loss{peers: peers}
	}
}

// bootLeftBehind starts the machines that were taken for lost, and calls the operator. It reports
// whether the cluster is healthy in the end.
func (e *episode) bootLeftBehind() bool {
	if len(e.leftBehind) == 0 {
		return true
	}
	e.note("ACCIDENT: the lost machines boot again")
	e.forked = true
	for _, m := range e.leftBehind {
		m.start()
	}
	// A machine that reaches no current member cannot learn that it was left behind. Only a person
	// can keep clients away from it.
	reaching := slices.DeleteFunc(slices.Clone(e.leftBehind), func(old *machine) bool {
		return !slices.ContainsFunc(e.machines, func(m *machine) bool { return slices.Contains(old.lost.peers, m.address) && sameCA(old, m) })
	})
	e.client.use(slices.Concat(e.machines, reaching))
	e.write(slices.Concat(e.settle(reaching), e.machines))
	healthy := e.repair()
	e.shutDownLeftBehind()
	return healthy
}

func sameCA(a, b *machine) bool {
	first, _ := os.ReadFile(a.path("etc/muster/pki/ca.crt"))
	second, _ := os.ReadFile(b.path("etc/muster/pki/ca.crt"))
	return bytes.Equal(first, second)
}

func (e *episode) empty(a accident) {
	e.whileOff(a, func(victims []*machine) {
		for _, m := range victims {
			m.emptyData()
		}
	})
}

func (e *episode) unmount(a accident) {
	e.whileOff(a, func(victims []*machine) {
		for _, m := range victims {
			if m.disk != nil {
				e.must(m.disk.unmount())
			}
		}
	})
}

func (e *episode) damage(a accident) {
	pattern := map[string]string{garbledIdentity: "member.json", garbledStore: "kv/store-*/*", deletedLog: "log/*"}[a.variant]
	if e.etcd { // its log has its identity
		pattern = map[string]string{garbledIdentity: "member/wal/*.wal", garbledStore: "member/snap/db", deletedLog: "member/wal/*"}[a.variant]
	}
	e.whileOff(a, func(victims []*machine) {
		for _, m := range victims {
			files, err := filepath.Glob(filepath.Join(m.storedData(), pattern))
			e.must(err)
			for _, file := range files {
				m.damaged = true
				if a.variant == deletedLog {
					e.must(os.Remove(file))
				} else if info, err := os.Stat(file); err == nil && info.Mode().IsRegular() {
					e.must(os.WriteFile(file, bytes.Repeat([]byte{0xa5}, int(info.Size())), 0o600))
				}
			}
		}
	})
}

// roomFor runs a change that needs space on a disk that may be full.
func (e *episode) roomFor(m *machine, change func()) {
	if m.disk == nil || !m.disk.full {
		change()
		return
	}
	e.must(m.disk.free())
	change()
	_, err := m.disk.fill()
	e.must(err)
}

func (e *episode) setBack(a accident) {
	e.whileOff(a, func(victims []*machine) {
		for _, m := range victims {
			if _, err := os.Stat(m.image()); err == nil { // a new machine has none
				e.roomFor(m, func() { m.loadImage(a.variant == wholeMachine) })
				m.rolledBack = m.rolledBack || a.variant == wholeMachine
			}
		}
		// Raft keeps a write only if every majority has it. Members without data must not vote.
		lacking := map[int]int{}
		for _, m := range e.machines {
			if has := e.writesIn(m.storedData()); len(has) > 0 && m.lost == nil {
				for id := range e.model.sent().without(has) {
					lacking[id]++
				}
			}
		}
		forgotten := e.model.sent().where(func(id int) bool { return lacking[id] > e.members/2 })
		if lost := forgotten.within(e.model.acknowledged); len(lost) > 0 {
			e.note("a majority has forgotten the writes %v", lost)
			e.model.forget(forgotten)
			e.forked = true
		}
	})
}

// clone gives the victims the data directory of another member.
func (e *episode) clone(a accident) {
	e.whileOff(a, func(victims []*machine) {
		i := slices.IndexFunc(e.machines, func(m *machine) bool { return m.lost == nil && !slices.Contains(victims, m) })
		if i < 0 {
			return
		}
		source := e.machines[i]
		if source.on() {
			source.stop()
			defer source.start()
		}
		for _, m := range victims {
			e.roomFor(m, func() { m.replaceData(source.storedData()) })
			m.damaged = source.damaged
		}
	})
}

func (e *episode) fillDisks(a accident) {
	for _, m := range e.victims(a) {
		if m.disk == nil {
			continue
		}
		// The member releases its reserve, which is taken away, too.
		within(settleTime, func() bool {
			hadRoom, err := m.disk.fill()
			_, noReserve := os.Stat(filepath.Join(m.storedData(), "reserve"))
			return err == nil && !hadRoom && noReserve != nil
		})
	}
}

const ballastPrefix = "/ballast/"

func (e *episode) fillQuota(accident) {
	const size = quota / 8
	for _, m := range e.client.serving(e.machines) {
		var err error
		for i := 0; err == nil && i < 100; i++ {
			err = m.endpoint().kv(e.t.Context(), func(ctx context.Context, kv pb.KVClient) error {
				_, err := kv.Put(ctx, &pb.PutRequest{Key: fmt.Append(nil, ballastPrefix, i), Value: bytes.Repeat([]byte{'b'}, size)})
				return err
			})
		}
	}
}

func (e *episode) move(a accident) {
	e.whileOff(a, func(victims []*machine) {
		for _, m := range victims {
			if m.leaveAddress(); a.variant == inventoryCorrected {
				m.listed = m.address
			}
		}
		e.writeInventory()
	})
}

// stepClocks changes what the hosts tell muster. Their members keep the clock of this machine.
func (e *episode) stepClocks(a accident) {
	for _, m := range e.victims(a) {
		m.setClock([]time.Duration{time.Hour, -time.Hour}[a.number%2])
	}
}

func (e *episode) stopStore(accident) { e.store.down.Store(true) }

func (e *episode) deleteObject(a accident) {
	names := e.store.names()
	if len(names) == 0 {
		return
	}
	name := names[a.number%len(names)]
	e.note("%s is deleted", name)
	_, err := e.store.objects.DeleteObject(bucket, name)
	e.store.incomplete = true
	e.must(err)
}

// reinstall keeps only the data directory.
func (e *episode) reinstall(a accident) {
	e.whileOff(a, func(victims []*machine) {
		for _, m := range victims {
			for _, pattern := range []string{"root/etc/muster", "root/etc/systemd/system/muster*", "root/etc/systemd/system/*/muster*", "root/usr/local/bin/*", "journal/*"} {
				files, _ := filepath.Glob(filepath.Join(m.dir, pattern))
				for _, file := range files {
					e.must(os.RemoveAll(file))
				}
			}
		}
	})
}

// emptyRunning leaves the file that a running member creates again.
func (e *episode) emptyRunning(a accident) {
	for _, m := range e.victims(a) {
		m.emptyData()
		os.WriteFile(filepath.Join(m.storedData(), "reserve"), nil, 0o600) // a new machine lacks the directory
	}
}

// setAllBack returns all machines to their images. The majority with the oldest images starts first.
func (e *episode) setAllBack(a accident) {
	a.variant, a.victims = wholeMachine, nil
	var running []*machine
	for i, m := range e.machines {
		if a.victims = append(a.victims, i); m.on() {
			running = append(running, m)
		}
		m.stop()
	}
	e.setBack(a)
	for i, m := range running {
		if m.start(); i == e.members/2 {
			if serving := e.settle(running); a.writes {
				e.write(serving)
			}
		}
	}
}
