package kvserver_test

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/kvserver"
	"muster/kvserver/test/support/inprocess"
	"muster/kvserver/test/support/wait"
)

func filesBelow(t *testing.T, dir string) map[string]string {
	t.Helper()
	all := map[string]string{}
	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if err == nil {
			all[name] = fmt.Sprint(info.Size(), info.ModTime())
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// The reference is a real start, without each file and each directory in turn.
func TestCheckStartAgreesWithAStart(t *testing.T) {
	t.Parallel()
	config := inprocess.Configs(t, 1)[0]
	t.Run("beside the member", func(t *testing.T) {
		inprocess.Start(t, config)
		client, err := clientv3.New(clientv3.Config{Endpoints: config.AdvertiseClientURLs})
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		for i := range 20 {
			_, err := client.Put(t.Context(), fmt.Sprint(i), strings.Repeat("v", 5000))
			if err := errors.Join(err, kvserver.CheckStart(config)); err != nil {
				t.Fatal(err)
			}
		}
	})
	if err := os.Remove(filepath.Join(config.DataDir, "reserve")); err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.Fatal(err)
	}
	changes := map[string]func(*kvserver.Config){
		"another name":          func(c *kvserver.Config) { c.Name, c.InitialCluster = "other", "" },
		"another token":         func(c *kvserver.Config) { c.InitialClusterToken = "other" },
		"foreign address":       func(c *kvserver.Config) { c.ListenMetricsURLs = []string{"http://192.0.2.1:2381"} },
		"other wal-dir":         func(c *kvserver.Config) { c.WALDir = t.TempDir() },
		"no snapshot":           func(c *kvserver.Config) { c.RestoreSnapshot = "/no/s.db" },
		"no place for a socket": func(c *kvserver.Config) { c.ListenMetricsURLs = []string{"unix:///no/socket"} },
		"no keys of the backup": func(c *kvserver.Config) {
			c.Archive.Place.URL, c.Archive.Place.Endpoint, c.Archive.Place.Credentials = "s3://bucket", "http://127.0.0.1:1", "/no/keys"
			c.Archive.Every, c.Archive.Keep = time.Second, time.Hour
		},
		"no certificate": func(c *kvserver.Config) { c.ClientTLS.Cert, c.ClientTLS.Key = "/no/a.crt", "/no/a.key" },
	}
	for name := range filesBelow(t, config.DataDir) {
		if name != "." {
			changes["without "+name] = func(c *kvserver.Config) { os.RemoveAll(filepath.Join(c.DataDir, name)) }
		}
	}
	for name, change := range changes {
		t.Run(name, func(t *testing.T) {
			changed := config
			changed.DataDir = t.TempDir()
			if err := os.CopyFS(changed.DataDir, os.DirFS(config.DataDir)); err != nil {
				t.Fatal(err)
			}
			change(&changed)
			before := filesBelow(t, changed.DataDir)
			foreseen := kvserver.CheckStart(changed)
			if !maps.Equal(before, filesBelow(t, changed.DataDir)) {
				t.Error("the check has changed the data directory")
			}
			server, err := kvserver.Start(changed)
			if err == nil {
				select {
				case <-server.Ready():
				case err = <-server.Replica().Failed():
				case <-time.After(wait.Patience):
					err = errors.New("it does not become ready")
				}
				server.Close()
			}
			if (foreseen == nil) != (err == nil) {
				t.Errorf("the check says: %v\nthe start says: %v", foreseen, err)
			}
		})
	}
}
