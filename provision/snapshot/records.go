package snapshot

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"time"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"google.golang.org/protobuf/encoding/protowire"

	"muster/provision/hint"
)

// Record is one version of a key, or its deletion. Key and Value are valid only during the call
// that receives the record.
type Record struct {
	Key, Value []byte
	// Revision is that of the write or the deletion.
	Revision int64
	// Deleted records have only Key and Revision.
	Deleted                        bool
	CreateRevision, Version, Lease int64
}

// A revision in etcd's storage has 17 bytes, and a further t for a deletion.
const (
	revisionBytes = 17
	tombstone     = 't'
)

// mappedBytes is how much Records reads before it opens the file again. bbolt maps the file, and
// every page that was read counts as memory of the process until the file is closed.
const mappedBytes = 2 << 20

// Records calls do with every record of a snapshot, in the order of the revisions: the last record
// of a key is its state. It needs little memory, and relies on CheckReadable. An error of do
// ends the reading and is returned as it is.
func Records(ctx context.Context, path string, do func(Record) error) error {
	for next := []byte{}; next != nil; {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		var refused error
		err := view(path, func(tx *bbolt.Tx) error {
			cursor, read := tx.Bucket(schema.Key.Name()).Cursor(), 0
			revision, encoded := cursor.Seek(next)
			for ; revision != nil && read < mappedBytes && refused == nil; revision, encoded = cursor.Next() {
				read += len(revision) + len(encoded)
				record, err := decodeRecord(revision, encoded)
				if err != nil {
					return err
				}
				if len(record.Key) > 0 { // see traces.placeholder
					refused = do(record)
				}
			}
			next = bytes.Clone(revision)
			return nil
		})
		if refused != nil {
			return refused
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// view reads a database that has the buckets for keys.
func view(path string, read func(*bbolt.Tx) error) error {
	return viewAny(path, func(tx *bbolt.Tx) error {
		if !hasBuckets(tx) {
			return errNoBuckets
		}
		return read(tx)
	})
}

// viewAny reads a database. A damaged one makes bbolt panic or fault.
func viewAny(path string, read func(*bbolt.Tx) error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("%v", cause)
		}
		if errors.Is(err, bolterrors.ErrTimeout) {
			err = hint.Add(fmt.Errorf("%s is locked, probably by a running etcd", path), "use a copy of the file, or a snapshot")
		} else if unopened := new(os.PathError); err != nil && !errors.As(err, &unopened) {
			err = fmt.Errorf("read %s: %w: %w", path, ErrDatabase, err)
		}
	}()
	db, err := bbolt.Open(path, 0o400, &bbolt.Options{ReadOnly: true, Timeout: time.Second})
	if err != nil {
		return err
	}
	defer db.Close() //nolint:errcheck // it was only read
	return db.View(read)
}

// decodeRecord reads an mvccpb.KeyValue without copying its value.
func decodeRecord(revision, encoded []byte) (Record, error) {
	if len(revision) < revisionBytes {
		return Record{}, fmt.Errorf("%x is not a revision", revision)
	}
	r := Record{
		Revision: int64(binary.BigEndian.Uint64(revision)),
		Deleted:  len(revision) > revisionBytes && revision[revisionBytes] == tombstone,
	}
	for len(encoded) > 0 {
		field, kind, length := protowire.ConsumeField(encoded)
		if length < 0 {
			return r, fmt.Errorf("the record of revision %d: %w", r.Revision, protowire.ParseError(length))
		}
		_, _, tag := protowire.ConsumeTag(encoded)
		var text []byte
		var number uint64
		if kind == protowire.BytesType {
			text, _ = protowire.ConsumeBytes(encoded[tag:])
		} else {
			number, _ = protowire.ConsumeVarint(encoded[tag:])
		}
		switch value := int64(number); field {
		case 1:
			r.Key = text
		case 2:
			r.CreateRevision = value
		case 4:
			r.Version = value
		case 5:
			r.Value = text
		case 6:
			r.Lease = value
		}
		encoded = encoded[length:]
	}
	return r, nil
}
