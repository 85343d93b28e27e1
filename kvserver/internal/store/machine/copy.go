package machine

import (
	"fmt"

	"muster/kvserver/disk"
)

// confirmedFile is an empty file in the directory of an installed store. A checkpoint does not contain it.
const confirmedFile = "confirmed"

// UnconfirmedCopy returns a number that identifies the store if Install has put it there, until
// ConfirmCopy. It is 0 otherwise. Such a store has every wrong value of its source.
func (h History) UnconfirmedCopy() uint64 {
	g, err := h.m.stores.acquire()
	if err != nil {
		return 0
	}
	defer g.release()
	return g.unconfirmed.Load()
}

// ConfirmCopy records that a copy has the keys of the other members. It does nothing if that copy has been replaced.
func (h History) ConfirmCopy(number uint64) error {
	g, err := h.m.stores.acquire()
	if err != nil {
		return err
	}
	defer g.release()
	if number == 0 || g.unconfirmed.Load() != number {
		return nil
	}
	if err := disk.WriteFile(h.m.dir.fs, h.m.dir.confirmation(number), nil); err != nil {
		return fmt.Errorf("confirm the copy of the database: %w", err)
	}
	g.unconfirmed.Store(0)
	return nil
}

func (d *directory) confirmation(number uint64) string {
	return d.fs.PathJoin(d.path, storeName(number), confirmedFile)
}

// unconfirmedCopy is History.UnconfirmedCopy at the start. Only the first store is created empty.
func (d *directory) unconfirmedCopy() uint64 {
	if _, err := d.fs.Stat(d.confirmation(d.number)); err == nil || d.number == 1 {
		return 0
	}
	return d.number
}
