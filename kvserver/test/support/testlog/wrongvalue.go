package testlog

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2"

	"muster/kvserver/internal/store/mvcc"
)

// PlantValue replaces a text in the values of a key by one of the same length, in the store of a stopped member.
// As after a bug, the checksums of the files stay right.
// The member must have flushed the value: a stop leaves the last writes only in the log.
func PlantValue(dataDir, key, from, to string) (err error) {
	stores, _ := filepath.Glob(filepath.Join(dataDir, "kv", "store-*"))
	if len(stores) != 1 {
		return fmt.Errorf("the stores in %s are %q", dataDir, stores)
	}
	store, err := mvcc.Open(stores[0], mvcc.Options{MustExist: true})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Flush(), store.Close()) }()
	it, err := store.DB().NewIter(&pebble.IterOptions{LowerBound: []byte("k" + key), UpperBound: []byte("k" + key + "\x01")})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	missing := fmt.Errorf("no version of %s has %q", key, from)
	for valid := it.First(); valid; valid = it.Next() {
		if !bytes.Contains(it.Value(), []byte(from)) {
			continue
		}
		if err := store.DB().Set(bytes.Clone(it.Key()), bytes.ReplaceAll(it.Value(), []byte(from), []byte(to)), pebble.NoSync); err != nil {
			return err
		}
		missing = nil
	}
	return missing
}
