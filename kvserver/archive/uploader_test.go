package archive

import (
	"context"
	"errors"
	"testing"

	"github.com/hashicorp/raft"

	"muster/kvserver/internal/backup/objectstore"
)

// awayStore does not answer.
type awayStore struct {
	objectstore.Store
	*testing.T
}

var errAway = errors.New("the store is away")

func (s awayStore) List(ctx context.Context) ([]string, error) {
	if _, ok := ctx.Deadline(); !ok {
		s.Error("a list can take forever")
	}
	return nil, errAway
}

// unreadSource fails the test when something is read from it.
type unreadSource struct {
	Source
	*testing.T
}

func (s unreadSource) Committed(uint64, int) ([]*raft.Log, error) {
	s.Error("the leader reads data for a store that is away")
	return nil, errAway
}

func TestStoreIsAskedBeforeDataIsRead(t *testing.T) {
	u := &uploader{Config: Config{Source: unreadSource{T: t}}, store: awayStore{T: t}, next: &position{term: 1, last: 1}}
	if err := u.attempt(t.Context(), 1, true); !errors.Is(err, errAway) {
		t.Errorf("after a failure: %v, want %v", err, errAway)
	}
}
