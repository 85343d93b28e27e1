package raftlog

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/types"
	"go.etcd.io/bbolt"
)

// List keeps which segments there are, and raft's term and vote.
type List = interface {
	types.MetaStore
	// SetTogether is SetStable for several keys: a crash leaves all values or none.
	SetTogether(values map[string][]byte) error
}

// boltList is a List in the file and the format of raft-wal, whose own type writes one key at a time.
type boltList struct{ db *bbolt.DB }

func (l *boltList) Load(dir string) (state types.PersistentState, err error) {
	if l.db != nil {
		encoded, err := l.get(metadb.MetaBucket, []byte(metadb.MetaKey))
		if encoded != nil {
			err = json.Unmarshal(encoded, &state)
		}
		return state, err
	}
	var creator metadb.BoltMetaDB
	state, err = creator.Load(dir)
	if err = errors.Join(err, creator.Close()); err != nil {
		return state, err
	}
	if l.db, err = bbolt.Open(filepath.Join(dir, metadb.FileName), 0o600, nil); err != nil {
		return state, fmt.Errorf("open %s: %w", metadb.FileName, err)
	}
	return state, nil
}

func (l *boltList) CommitState(state types.PersistentState) error {
	encoded, err := json.Marshal(state)
	if err != nil {
		return err
	}
	return l.put(metadb.MetaBucket, map[string][]byte{metadb.MetaKey: encoded})
}

func (l *boltList) GetStable(key []byte) ([]byte, error) { return l.get(metadb.StableBucket, key) }

func (l *boltList) SetStable(key, value []byte) error {
	return l.SetTogether(map[string][]byte{string(key): value})
}

func (l *boltList) SetTogether(values map[string][]byte) error {
	return l.put(metadb.StableBucket, values)
}

func (l *boltList) Close() error {
	if l.db == nil {
		return nil
	}
	return l.db.Close()
}

func (l *boltList) get(bucket string, key []byte) (value []byte, err error) {
	err = l.db.View(func(tx *bbolt.Tx) error {
		value = bytes.Clone(tx.Bucket([]byte(bucket)).Get(key))
		return nil
	})
	return value, err
}

func (l *boltList) put(bucket string, values map[string][]byte) error {
	return l.db.Update(func(tx *bbolt.Tx) (err error) {
		for key, value := range values {
			err = errors.Join(err, tx.Bucket([]byte(bucket)).Put([]byte(key), value))
		}
		return err
	})
}
