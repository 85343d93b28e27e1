package mvcc

import "hash/maphash"

const (
	// latestSlots is how many keys are remembered at most. A slot has 56 bytes.
	leastLatestSlots, latestSlots = 1 << 10, 1 << 18
	// latestProbes is how many slots a key can be in. They are fewer in a table that does not grow any more,
	// because most slots are taken then.
	latestProbes, latestProbesFull = 32, 8
)

// latest remembers of the keys that were written last what a comparison and the next put need: whether they
// exist, and the numbers of their newest version. It takes much less memory than their values. Keys
// are identified by 128 bits of hashes with random seeds. Like rowCache it is for the goroutine of the
// Writers.
type latest struct {
	seeds [2]maphash.Seed
	slots []latestSlot // a power of two
	most  int
}

type latestSlot struct {
	key                         [2]uint64
	create, mod, version, lease int64
	size                        int // of the encoded version; 0 if the key does not exist
}

func newLatest(most int) *latest {
	return &latest{
		seeds: [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()},
		slots: make([]latestSlot, min(leastLatestSlots, most)),
		most:  most,
	}
}

// get returns the newest version of a key without its value, and latestSlot.size; ok is false if the key is not known.
func (l *latest) get(key []byte) (r Record, size int, ok bool) {
	hashed := [2]uint64{maphash.Bytes(l.seeds[0], key), maphash.Bytes(l.seeds[1], key)}
	slot := l.find(hashed)
	if slot == nil || slot.key != hashed {
		return Record{}, 0, false
	}
	return Record{CreateRevision: slot.create, ModRevision: slot.mod, Version: slot.version, Lease: slot.lease}, slot.size, true
}

// find returns the slot of a key, or else a free one that it can have, or nil.
func (l *latest) find(hashed [2]uint64) *latestSlot {
	for probe := range l.probes() {
		slot := &l.slots[(hashed[0]+probe)&uint64(len(l.slots)-1)]
		if slot.key == hashed || slot.key == [2]uint64{} {
			return slot
		}
	}
	return nil
}

func (l *latest) probes() uint64 {
	if len(l.slots) < l.most {
		return latestProbes
	}
	return latestProbesFull
}

// set stores the encoded newest version of a key.
func (l *latest) set(key string, raw []byte) error {
	r, err := decodeRecord(raw)
	if err == nil {
		l.remember(key, r, len(raw))
	}
	return err
}

func (l *latest) remember(key string, r Record, size int) {
	l.put(latestSlot{
		key:    [2]uint64{maphash.String(l.seeds[0], key), maphash.String(l.seeds[1], key)},
		create: r.CreateRevision, mod: r.ModRevision, version: r.Version, lease: r.Lease, size: size,
	})
}

func (l *latest) put(added latestSlot) {
	slot := l.find(added.key)
	for slot == nil && len(l.slots) < l.most {
		l.grow()
		slot = l.find(added.key)
	}
	if slot == nil { // replace one of those in its way
		slot = &l.slots[(added.key[0]+added.key[1]%l.probes())&uint64(len(l.slots)-1)]
	}
	*slot = added
}

// grow doubles the table.
func (l *latest) grow() {
	old := l.slots
	l.slots = make([]latestSlot, 2*len(old))
	for _, slot := range old {
		if slot.key != [2]uint64{} {
			l.put(slot)
		}
	}
}
