package formats

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/kvserver"
	"muster/kvserver/archive"
	"muster/kvserver/test/support/inprocess"
)

// TestEveryFormatOpens compares what is in a data directory, a snapshot and a continuous
// backup with what the musterd that wrote them said.
func TestEveryFormatOpens(t *testing.T) {
	folders, err := filepath.Glob("testdata/*")
	check(t, err)
	if len(folders) == 0 {
		t.Fatal("testdata is empty")
	}
	for _, folder := range folders {
		text, err := os.ReadFile(filepath.Join(folder, "contents.txt"))
		check(t, err)
		want := strings.Split(strings.TrimSpace(string(text)), "\n")
		t.Run(filepath.Base(folder)+"/data", func(t *testing.T) {
			config := member(t)
			unpack(t, filepath.Join(folder, "data.tar.zst"), config.DataDir)
			for range 2 { // as it was left, and as this version leaves it
				same(t, run(t, config), want)
			}
		})
		t.Run(filepath.Base(folder)+"/snapshot", func(t *testing.T) {
			config := member(t)
			saved := t.TempDir()
			unpack(t, filepath.Join(folder, "snapshot.tar.zst"), saved)
			config.RestoreSnapshot = filepath.Join(saved, "snapshot.db")
			same(t, run(t, config), want)
		})
		backup := filepath.Join(folder, "backup.tar.zst")
		if _, err := os.Stat(backup); err != nil {
			continue // the first release has no continuous backup
		}
		t.Run(filepath.Base(folder)+"/backup", func(t *testing.T) {
			config, place := member(t), t.TempDir()
			unpack(t, backup, place)
			store, err := archive.Place{URL: place}.Open()
			check(t, err)
			config.RestoreSnapshot = filepath.Join(t.TempDir(), "snapshot.db")
			_, err = (archive.Point{At: time.Time{}}).Save(bounded(t), store, config.RestoreSnapshot, nil)
			check(t, err)
			same(t, run(t, config), want)
		})
	}
}

func member(t *testing.T) kvserver.Config {
	t.Helper()
	config := inprocess.Configs(t, 1)[0]
	config.Name, config.EnableV2 = "a", true
	config.InitialCluster = "a=" + config.ListenPeerURLs[0]
	return config
}

// run starts the member, asks it for its contents, and stops it.
func run(t *testing.T, config kvserver.Config) []string {
	t.Helper()
	server := inprocess.Start(t, config)[0]
	defer func() { check(t, server.Close()) }()
	return contents(t, config.AdvertiseClientURLs[0])
}

func same(t *testing.T, got, want []string) {
	t.Helper()
	for _, line := range want {
		if !slices.Contains(got, line) {
			t.Errorf("missing: %s", line)
		}
	}
	for _, line := range got {
		if !slices.Contains(want, line) {
			t.Errorf("new: %s", line)
		}
	}
}
