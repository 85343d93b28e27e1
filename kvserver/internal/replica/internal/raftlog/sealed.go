package raftlog

import (
	"errors"

	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/segment"
)

// SealedFiles returns the names of the segments that are never written again, by the list in a directory.
// It opens that list for writing, so the directory must be a copy.
func SealedFiles(dir string) (names []string, err error) {
	list := &metadb.BoltMetaDB{}
	state, err := list.Load(dir)
	for _, s := range state.Segments {
		if !s.SealTime.IsZero() {
			names = append(names, segment.FileName(s))
		}
	}
	return names, errors.Join(err, list.Close())
}
