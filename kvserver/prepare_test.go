package kvserver

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"muster/kvserver/internal/backup/etcdsnap"
	"muster/kvserver/test/support/etcd37"
)

func TestStartWithAPreparedStore(t *testing.T) {
	t.Parallel()
	etcd := etcd37.Start(t, nil)
	file, _ := saved(t, etcd, 50)
	config := single(t)
	dir := filepath.Join(config.DataDir, filepath.Dir(StagedSnapshot))
	prepared, err := Prepare(t.Context(), file, dir, etcdsnap.Changes{Revision: 1000})
	if err != nil || prepared.Revision != 1000 || prepared.Keys != 7 {
		t.Fatalf("%+v, %v", prepared, err)
	}
	for _, config.RestoreSnapshot = range []string{"", dir} {
		server, stop := start(t, config)
		awaitReady(t, server)
		if got, err := server.replica.Machine().History().HashKV(t.Context(), 0); err != nil || got.Hash != prepared.Hash || got.Compacted != 1000 {
			t.Errorf("the member has %+v, %v; want %+v", got, err, prepared)
		}
		stop()
	}

	content, _ := os.ReadFile(file)
	content[len(content)-1]++
	if err := os.WriteFile(file, content, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Prepare(t.Context(), file, dir, etcdsnap.Changes{}); !errors.Is(err, etcdsnap.ErrChecksum) || isPrepared(dir) {
		t.Errorf("a damaged snapshot: %v", err)
	}
}
