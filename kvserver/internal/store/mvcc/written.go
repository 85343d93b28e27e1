package mvcc

// Written is what one change adds to InUse.
type Written struct {
	// Key is valid only during the call.
	Key      []byte
	Revision int64
	// Bytes are those of the new version, or of the deletion.
	Bytes   int64
	Created bool
	// Enlarged is by how much an update has made the newest version larger; it may be negative.
	Enlarged int64
	// Deleted is the bytes of the version that a deletion has ended; 0 for a put.
	Deleted int64
	// InUse is that of the store with this change.
	InUse int64
}

// OnWritten has fn told of every change, before its commit. fn may be nil.
func (w *Writer) OnWritten(fn func(Written)) { w.onWritten = fn }

func (w *Writer) tell(change Written) {
	if w.onWritten != nil {
		change.Revision, change.InUse = w.head.Current+1, w.store.InUse()+w.bytes
		w.onWritten(change)
	}
}

// Purged is the revision of the last compaction whose versions ScrubStep has removed since Open.
func (s *Store) Purged() int64 { return s.purged.Load() }
