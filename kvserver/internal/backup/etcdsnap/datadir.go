package etcdsnap

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"go.etcd.io/bbolt"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"
)

// ErrUsed is returned for the data of an etcd member that has run.
var ErrUsed = errors.New("the data directory belongs to an etcd member")

// lockTimeout is how long to wait for a database that another process uses.
const lockTimeout = time.Second

// Restored is the directory "member" that "etcdutl snapshot restore" has created, and
// with which no etcd has run.
type Restored struct {
	*File
	// Name is the name of this member.
	Name string
	// InitialCluster has the form of the flag --initial-cluster.
	InitialCluster string
}

// OpenRestored opens such a directory. Errors are ErrUsed, ErrForeign, the context's and
// those of reading the files.
func OpenRestored(ctx context.Context, dir string) (_ *Restored, err error) {
	id, err := unusedMember(filepath.Join(dir, "wal"))
	if err != nil {
		return nil, err
	}
	path := filepath.Join(dir, "snap", "db")
	db, err := bbolt.Open(path, 0o400, &bbolt.Options{ReadOnly: true, Timeout: lockTimeout})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	r := &Restored{File: &File{path: path, db: db}}
	defer func() {
		if err != nil {
			err = errors.Join(err, db.Close())
		}
	}()
	err = view(db, func(tx *bbolt.Tx) error {
		if r.Name, r.InitialCluster, err = initialMembers(tx, id); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		r.digest, err = contentDigest(ctx, tx)
		return err
	})
	return r, err
}

// unusedMember returns the ID of the member in a write-ahead log that contains only the
// initial members. The error is ErrUsed if it contains more.
func unusedMember(dir string) (uint64, error) {
	files, err := filepath.Glob(filepath.Join(dir, "*.wal"))
	if err != nil {
		return 0, err
	}
	if len(files) != 1 || !strings.HasPrefix(filepath.Base(files[0]), "0000000000000000-") {
		return 0, ErrUsed
	}
	log, err := wal.OpenForRead(zap.NewNop(), dir, &walpb.Snapshot{})
	if err != nil {
		return 0, fmt.Errorf("read the write-ahead log in %s: %w", dir, err)
	}
	metadata, state, entries, err := log.ReadAll()
	_ = log.Close() // always an error for a log that was opened to read
	if err != nil {
		return 0, fmt.Errorf("read the write-ahead log in %s: %w", dir, err)
	}
	isNew := func(e *raftpb.Entry) bool { return e.GetType() == raftpb.EntryConfChange && e.GetTerm() == 1 }
	if state.GetTerm() != 1 || state.GetCommit() != uint64(len(entries)) || !slices.ContainsFunc(entries, isNew) ||
		slices.ContainsFunc(entries, func(e *raftpb.Entry) bool { return !isNew(e) }) {
		return 0, ErrUsed
	}
	var member pb.Metadata
	if err := proto.Unmarshal(metadata, &member); err != nil {
		return 0, fmt.Errorf("read the write-ahead log in %s: %w", dir, err)
	}
	return member.GetNodeID(), nil
}

func initialMembers(tx *bbolt.Tx, self uint64) (name, initialCluster string, err error) {
	bucket := tx.Bucket(schema.Members.Name())
	if bucket == nil {
		return "", "", fmt.Errorf("%w: it has no members", ErrForeign)
	}
	var peers []string
	err = bucket.ForEach(func(_, value []byte) error {
		var member struct {
			ID       uint64   `json:"id"`
			Name     string   `json:"name"`
			PeerURLs []string `json:"peerURLs"`
		}
		if err := json.Unmarshal(value, &member); err != nil {
			return fmt.Errorf("%w: %w", ErrForeign, err)
		}
		for _, peerURL := range member.PeerURLs {
			peers = append(peers, member.Name+"="+peerURL)
		}
		if member.ID == self {
			name = member.Name
		}
		return nil
	})
	return name, strings.Join(peers, ","), err
}

// contentDigest is the same for all members that were restored from one snapshot: it
// leaves out what differs between the members.
func contentDigest(ctx context.Context, tx *bbolt.Tx) (string, error) {
	sum := sha256.New()
	err := tx.ForEach(func(name []byte, bucket *bbolt.Bucket) error {
		for _, own := range [][]byte{schema.Meta.Name(), schema.Cluster.Name(), schema.Members.Name(), schema.MembersRemoved.Name()} {
			if string(name) == string(own) {
				return nil
			}
		}
		write(sum, name)
		return bucket.ForEach(func(key, value []byte) error {
			write(sum, key)
			write(sum, value)
			return ctx.Err()
		})
	})
	return hex.EncodeToString(sum.Sum(nil)), err
}

func write(to hash.Hash, part []byte) {
	_, _ = to.Write(binary.BigEndian.AppendUint64(nil, uint64(len(part))))
	_, _ = to.Write(part)
}

// IsMember reports whether a directory contains data of etcd.
func IsMember(dir string) bool {
	info, err := os.Stat(filepath.Join(dir, "snap"))
	return err == nil && info.IsDir()
}
