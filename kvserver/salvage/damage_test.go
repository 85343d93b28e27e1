package salvage

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/kvserver/test/support/testlog"
)

func TestDamageThatTheDatabaseCovers(t *testing.T) {
	dir, file := filepath.Join(t.TempDir(), "data"), filepath.Join(t.TempDir(), "snapshot.db")
	server, client := start(t, dir, "")
	fill(t, client)
	_, err := client.Defragment(t.Context(), client.Endpoints()[0]) // it writes the database to disk
	check(t, errors.Join(err, server.Close()))
	testlog.FlipByte(t, filepath.Join(dir, "log"), []byte("k100"), 1)
	before := sumOf(t, dir)
	state, err := Run(t.Context(), Options{Dir: dir, File: file, Logger: slog.New(slog.DiscardHandler)})
	if check(t, err); state.LogLost || state.Index < keys || !state.Votes || sumOf(t, dir) != before {
		t.Errorf("state %+v, or the data directory has changed", state)
	}
	mustHaveAll(t, file)
}

func TestDamageBehindTheDatabase(t *testing.T) {
	dir, file := filepath.Join(t.TempDir(), "data"), filepath.Join(t.TempDir(), "snapshot.db")
	server, client := start(t, dir, "")
	fill(t, client)
	check(t, server.Close())
	testlog.FlipByte(t, filepath.Join(dir, "log"), []byte("k100"), 1)

	var warnings bytes.Buffer
	state, err := Run(t.Context(), Options{Dir: dir, File: file, Logger: slog.New(slog.NewTextHandler(&warnings, nil))})
	if check(t, err); !state.LogLost || state.Reached < keys || !strings.Contains(warnings.String(), fmt.Sprint("lastIndex=", state.Index)) {
		t.Errorf("state %+v, log %s", state, &warnings)
	}
	_, client = start(t, filepath.Join(t.TempDir(), "restored"), file)
	saved, err := client.Get(t.Context(), "k", clientv3.WithPrefix(), clientv3.WithCountOnly())
	if check(t, err); saved.Count != 100 {
		t.Errorf("the snapshot has %d keys, want the 100 before the damage", saved.Count)
	}
}
