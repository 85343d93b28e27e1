package salvage

import (
	"errors"
	"path/filepath"
	"testing"

	"go.etcd.io/bbolt"
)

func TestPromotedMemberThatTheListCallsALearnerVotes(t *testing.T) {
	db, err := bbolt.Open(filepath.Join(t.TempDir(), "db"), 0o600, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close() //nolint:errcheck // it is deleted
	err = db.Update(func(tx *bbolt.Tx) error {
		members, _ := tx.CreateBucket([]byte("members"))
		meta, _ := tx.CreateBucket([]byte("meta"))
		err := errors.Join(members.Put([]byte("a"), []byte(`{}`)), members.Put([]byte("b"), []byte(`{"isLearner":true}`)),
			meta.Put([]byte("confState"), []byte(`{"voters":[10,11],"auto_leave":false}`)))
		if voters, votes := votersIn(tx, "b"); voters != 2 || !votes {
			t.Errorf("%d voters, and the member is one: %v", voters, votes)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
