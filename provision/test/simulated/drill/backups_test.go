//go:build linux

package drill

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"
)

// span is a time that the continuous backup offers.
type span struct {
	History  string
	From, To time.Time
}

// checkBackups is check 4: what backup list offers restores a state that the model had. Of each
// span it restores both ends and the middle.
func (e *episode) checkBackups() {
	if e.continuous {
		e.store.down.Store(false)
	}
	var list struct {
		Snapshots  []struct{ File string }
		Continuous []span
	}
	r := e.muster("backup", "list", "-o", "json")
	if err := json.Unmarshal(r.stdout, &list); r.code != 0 || err != nil {
		e.fail(wrongBackup, "muster backup list: %s", r.problem())
	}
	for _, s := range list.Snapshots {
		state, err := e.readSnapshot(filepath.Join(e.workstation.backups(), s.File))
		e.checkRestored(s.File, time.Now(), state, err)
	}
	for name, file := range e.scheduledSnapshots() {
		if !bytes.Contains(r.stdout, []byte(name)) {
			e.fail(wrongBackup, "muster backup list omits %s", name)
		}
		state, err := e.readSnapshot(file)
		e.checkRestored(name, time.Now(), state, err)
	}
	for _, s := range list.Continuous {
		times := []time.Time{s.From, s.From.Add(s.To.Sub(s.From) / 2), s.To}
		if s.To.Equal(s.From) {
			times = times[:1]
		}
		for _, at := range times {
			state, err := e.restoreAt(s, at)
			e.checkRestored(fmt.Sprintf("history %q at %s", s.History, at.Format("15:04:05.000")), at, state, err)
		}
	}
}

func (e *episode) checkRestored(name string, at time.Time, state set, err error) {
	if err != nil {
		e.fail(wrongBackup, "%s: %v", name, err)
	}
	if !e.model.had(state) {
		e.fail(wrongBackup, "%s has %v, which the cluster never had", name, state)
	}
	if later := state.where(func(id int) bool { return e.model.writes[id].began.After(at) }); len(later) > 0 {
		e.fail(wrongBackup, "%s has the later writes %v", name, later)
	}
}

// archive runs the command of musterd with which muster reads a continuous backup.
func (e *episode) archive(args ...string) result {
	return e.run(0, e.programs.musterd, append([]string{"archive", "--endpoint", e.store.url, "--credentials", e.storeKeys()}, args...)...)
}

func (e *episode) restoreAt(s span, at time.Time) (set, error) {
	file := filepath.Join(e.dir, "restored.db")
	defer os.Remove(file)
	args := []string{"--at", at.Format(time.RFC3339Nano)}
	if s.History != "" {
		args = append(args, "--history", s.History)
	}
	if r := e.archive(append(args, "save", place, file)...); r.code != 0 {
		return nil, fmt.Errorf("%s", r.problem())
	}
	return e.readSnapshot(file)
}

// scheduledSnapshots returns the files on the hosts by the name that restore takes.
func (e *episode) scheduledSnapshots() map[string]string {
	const dir = "/var/backups/muster"
	found := map[string]string{}
	for _, m := range e.machines {
		files, _ := filepath.Glob(m.path(dir + "/*.db"))
		for _, file := range files {
			if m.lost == nil {
				found[m.name+":"+filepath.Join(dir, filepath.Base(file))] = file
			}
		}
	}
	return found
}

// backupSources returns the snapshots on the workstation and on the hosts, and the ends of the continuous backup.
func (e *episode) backupSources() (sources []source) {
	for _, file := range e.workstation.snapshots() {
		if state, err := e.readSnapshot(file); err == nil {
			sources = append(sources, source{file, state})
		}
	}
	for name, file := range e.scheduledSnapshots() {
		if state, err := e.readSnapshot(file); err == nil {
			sources = append(sources, source{name, state})
		}
	}
	if !e.continuous {
		return sources
	}
	defer e.store.down.Store(e.store.down.Swap(false))
	defer e.store.hidden.Store(e.store.hidden.Swap(false))
	var spans []span
	json.Unmarshal(e.archive("list", place).stdout, &spans) // check 4 reports a list that fails
	for _, s := range spans {
		if state, err := e.restoreAt(s, s.To); err == nil {
			sources = append(sources, source{s.History, state})
		}
	}
	return sources
}

// readSnapshot returns the writes in a snapshot. The client deletes none.
func (e *episode) readSnapshot(file string) (set, error) {
	db, err := bbolt.Open(file, 0o400, &bbolt.Options{ReadOnly: true})
	if err != nil {
		return nil, err
	}
	defer db.Close()
	state := set{}
	return state, db.View(func(tx *bbolt.Tx) error {
		return tx.Bucket([]byte("key")).ForEach(func(_, record []byte) error {
			var kv mvccpb.KeyValue
			err := proto.Unmarshal(record, &kv)
			if bytes.HasPrefix(kv.Key, []byte(keyPrefix)) {
				state[e.model.identify(&kv)] = true
			}
			return err
		})
	})
}
