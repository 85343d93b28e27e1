//go:build linux

package drill

import (
	"context"
	"os"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
)

// answer is what the operator does about a demand of muster.
type answer int

const (
	// needless: nothing of this kind is missing.
	needless answer = iota
	provided
	// unavailable: the demand is right, but the operator cannot meet it.
	unavailable
)

func (e *episode) provide(need string) answer {
	done := false
	switch need {
	case "machine":
		// From the workstation, a host with a new address looks like one that is off.
		done = e.startMachines() || e.correctAddresses() || e.replaceLostMachines()
	case "inventory":
		done = e.correctAddresses() || e.setServerBack()
	case "pki":
		return e.bringCertificates()
	case "disk":
		done = e.forEach("mounts the disk of", func(m *machine) bool { return m.disk != nil && !m.disk.mounted }, func(m *machine) { e.must(m.disk.mount()) })
	case "disk-space":
		done = e.forEach("frees space on", func(m *machine) bool { return m.disk != nil && m.disk.full }, func(m *machine) { e.must(m.disk.free()) })
	case "clock":
		done = e.forEach("sets the clock of", func(m *machine) bool { return m.faults.ClockOffset != 0 }, func(m *machine) { m.setClock(0) })
	case "quota":
		done = e.deleteBallast()
	case "backup-store":
		if done = e.store.isDown(); done {
			e.note("the operator starts the backup store")
			e.store.down.Store(false)
		}
	case "shutdown":
		done = e.shutDownLeftBehind()
	case "snapshot":
		if !slices.ContainsFunc(e.sources(), func(s source) bool { return len(s.writes) > 0 }) {
			return unavailable
		}
	case "choice":
		if e.forked {
			return unavailable // the operator takes one of the commands that are offered
		}
	}
	if done {
		return provided
	}
	return needless
}

// forEach corrects the machines that have a problem, and reports whether there were any.
func (e *episode) forEach(action string, has func(*machine) bool, correct func(*machine)) (found bool) {
	for _, m := range e.machines {
		if m.lost == nil && has(m) {
			e.note("the operator %s %s", action, m.name)
			correct(m)
			found = true
		}
	}
	return found
}

func (e *episode) startMachines() bool {
	return e.forEach("starts", func(m *machine) bool { return !m.on() }, (*machine).start)
}

func (e *episode) correctAddresses() bool {
	return e.forEach("corrects the address of", func(m *machine) bool { return m.listed != m.address }, func(m *machine) {
		m.listed = m.address
		e.writeInventory()
	})
}

func (e *episode) replaceLostMachines() (found bool) {
	for i, old := range e.machines {
		if old.lost == nil {
			continue
		}
		if old.lost.sameAddress {
			e.machines[i] = e.newMachine(old.name, old)
		} else {
			e.machines[i] = e.newMachine(old.name, nil)
		}
		if old.lost.peers != nil {
			e.leftBehind = append(e.leftBehind, old)
		}
		e.note("a new machine is %s in the inventory", old.name)
		found = true
	}
	e.writeInventory()
	return found
}

func (e *episode) shutDownLeftBehind() bool {
	running := slices.ContainsFunc(e.leftBehind, (*machine).on)
	if running {
		e.note("the operator turns the old machines off")
		for _, m := range e.leftBehind {
			m.stop()
		}
		e.leftBehind = nil
		e.client.use(e.machines)
	}
	return running
}

func (e *episode) bringCertificates() answer {
	w := &e.workstation
	switch {
	case !w.pkiMissing:
		return needless
	case w.pkiCopy == "":
		return unavailable
	}
	e.note("the operator copies the current certificate directory to the workstation")
	e.must(os.RemoveAll(w.pki()))
	e.must(copyTree(w.pkiCopy, w.pki()))
	w.pkiMissing = false
	return provided
}

// deleteBallast deletes the keys that have filled the quota, and compacts.
func (e *episode) deleteBallast() (found bool) {
	// A deletion that times out can still be applied, and would never be compacted.
	ctx, cancel := context.WithTimeout(e.t.Context(), time.Minute)
	defer cancel()
	for _, m := range e.client.serving(e.machines) {
		m.endpoint().call(func(conn *grpc.ClientConn) error {
			kv := pb.NewKVClient(conn)
			deleted, err := kv.DeleteRange(ctx, &pb.DeleteRangeRequest{Key: []byte(ballastPrefix), RangeEnd: []byte(clientv3.GetPrefixRangeEnd(ballastPrefix))})
			if deleted.GetDeleted() > 0 {
				e.note("the operator deletes keys and compacts")
				found = true
				_, err = kv.Compact(ctx, &pb.CompactionRequest{Revision: deleted.Header.Revision, Physical: true})
			}
			return err
		})
	}
	return found
}
