package archive_test

import (
	"maps"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"muster/kvserver/archive"
	"muster/pki/userkey"
)

func TestChangesOfTheRecipients(t *testing.T) {
	s := newSimulation(t)
	s.newRecipient()
	safe := s.key
	pipeline, err := age.GenerateX25519Identity()
	check(t, err)
	type moment struct {
		at      time.Time
		model   map[string]string
		readers []*age.X25519Identity
	}
	var moments []moment
	for _, change := range []struct {
		keys      []*age.X25519Identity
		snapshots int
	}{
		{nil, 1},                         // as earlier releases pass one key
		{[]*age.X25519Identity{safe}, 1}, // so an upgrade needs no snapshot
		{[]*age.X25519Identity{safe, pipeline}, 2},
		{[]*age.X25519Identity{pipeline, safe}, 2},
		{[]*age.X25519Identity{pipeline}, 3},
	} {
		readers := []*age.X25519Identity{safe}
		if change.keys != nil {
			var keys []string
			for _, key := range change.keys {
				keys = append(keys, key.Recipient().String())
			}
			s.list, err = userkey.ParseRecipients(strings.Join(keys, ","))
			check(t, err)
			readers = change.keys
			s.elect()
		}
		s.run(3, time.Second)
		s.mustHave(change.snapshots, "/snapshot-")
		moments = append(moments, moment{s.truth.Now().Add(time.Millisecond), maps.Clone(s.model), readers})
	}
	s.run(1, time.Second)
	for _, m := range moments {
		for _, s.key = range m.readers {
			s.mustRestore(m.at, m.model)
		}
	}

	store, err := s.store.place.Open()
	check(t, err)
	for key, at := range map[*age.X25519Identity]time.Time{pipeline: moments[0].at, safe: {}} {
		s.key = key
		if _, err := s.restore(at); err == nil || !strings.Contains(err.Error(), "decrypt") {
			t.Errorf("the state at %v, with a key that was no recipient: %v", at, err)
		}
		got := archive.TryIdentities(t.Context(), store, []age.Identity{key})
		if got.Snapshots != 3 || got.Locked != 1 || got.Unknown != "" {
			t.Errorf("with the key that lacks the state at %v: %+v", at, got)
		}
	}
	if got := archive.TryIdentities(t.Context(), store, []age.Identity{safe, pipeline}); got.Locked > 0 {
		t.Errorf("with both keys: %+v", got)
	}
}
