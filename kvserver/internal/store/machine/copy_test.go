package machine

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestCopyIsUnconfirmedAcrossRestarts(t *testing.T) {
	options := Options{FS: vfs.NewMem()}
	succeed := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	m, err := Open("kv", options)
	succeed(err)
	expect := func(what string, unconfirmed bool) {
		t.Helper()
		before := m.History().UnconfirmedCopy()
		succeed(m.Close())
		m, err = Open("kv", options)
		succeed(err)
		if after := m.History().UnconfirmedCopy(); after != before || (after != 0) != unconfirmed {
			t.Errorf("%s: copy %d, and %d after a restart", what, before, after)
		}
	}
	expect("a new store", false)
	var earlier uint64
	for range 2 {
		_, err = m.Checkpoint("sent")
		succeed(err)
		succeed(m.Install("sent"))
		succeed(m.History().ConfirmCopy(earlier))
		expect("an installed store", true)
		earlier = m.History().UnconfirmedCopy()
		succeed(m.History().ConfirmCopy(earlier))
		expect("a confirmed store", false)
	}
	succeed(m.Close())
}
