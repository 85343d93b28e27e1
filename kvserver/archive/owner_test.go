package archive_test

import (
	"bytes"
	"context"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"muster/kvserver"
	"muster/kvserver/archive"
	"muster/kvserver/report"
	"muster/kvserver/test/support/wait"
)

func sendAs(t *testing.T, place archive.Place, writer report.Writer, clusterID string) report.Sent {
	sender := archive.Sender{
		Place: place, Name: writer.Name, Token: writer.Token, Keep: time.Hour, Window: time.Hour, Progress: func() {},
		Revision: func(context.Context) (int64, error) { return 10, nil },
	}
	content := snapshotAt(10)
	return sender.Send(t.Context(), archive.Scheduled{
		ClusterID: clusterID, MemberID: "1", Time: time.Now(), Revision: 10, Size: int64(len(content)), Content: bytes.NewReader(content),
	}, report.Sent{})
}

func TestSenderStaysOutOfAnotherBackup(t *testing.T) {
	t.Parallel()
	prod, test := report.Writer{Name: "prod"}, report.Writer{Name: "test"}
	for name, row := range map[string]struct {
		first, second report.Writer
		secondID      string
		refused       bool
	}{
		"another name":          {prod, test, "c2", true},
		"another name, same ID": {prod, test, "c1", true},
		"the name in a token":   {report.Writer{Token: "etcd-cluster-prod"}, test, "c2", true},
		"an unknown name":       {report.Writer{Token: "etcd-cluster"}, test, "c2", false},
		"a restored cluster":    {prod, prod, "c2", false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			place := archive.Place{URL: t.TempDir()}
			if sent := sendAs(t, place, row.first, "c1"); sent.Error != "" {
				t.Fatal(sent.Error)
			}
			sent := sendAs(t, place, row.second, row.secondID)
			if strings.Contains(sent.Error, "backup of cluster prod") != row.refused || (sent.Own == "") != row.refused {
				t.Errorf("the result is %+v", sent)
			}
			if row.refused && !sent.Newest.IsZero() {
				t.Errorf("the snapshot of the other cluster counts: %+v", sent)
			}
		})
	}
}

func TestLeaderStaysOutOfAnotherBackup(t *testing.T) {
	t.Parallel()
	place := archive.Place{URL: t.TempDir()}
	store, err := place.Open()
	check(t, err)
	run := func(name string) []*kvserver.Server {
		servers, _ := start(t, func(c *kvserver.Config) {
			c.Archive = kvserver.Archive{Place: place, Every: 20 * time.Millisecond, Keep: time.Hour, ClusterName: name}
		}, filepath.Join(t.TempDir(), "data"))
		t.Cleanup(func() { _ = servers[0].Close() })
		return servers
	}
	awaitArchived(t, store, run("prod"))
	intruder := run("test")[0]
	wait.Eventually(t, "the backup to fail", func() bool { return metric(t, intruder, report.BackupFailures) > 0 })
	spans, err := archive.History(t.Context(), store)
	if check(t, err); len(spans) != 1 || spans[0].ClusterName != "prod" {
		t.Errorf("the location has %+v", spans)
	}
	if sent := sendAs(t, place, report.Writer{Name: "test"}, "c2"); !strings.Contains(sent.Error, "backup of cluster prod") {
		t.Errorf("the snapshot of an etcd: %+v", sent)
	}
}
