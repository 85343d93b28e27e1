package main

import (
	"context"
	"errors"
	"os"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// measureBackupCheck counts what a musterd writes to verify its continuous backup, with a compaction every second.
// One restore writes the data about twice.
func measureBackupCheck(ctx context.Context, c *cluster, client *clientv3.Client, results table, _ func() error) (err error) {
	const keys, patience = 300_000, 10 * time.Minute
	if c.kind.name == "etcd" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	m := c.members[0]
	backup := m.dir + "-backup"
	defer func() { err = errors.Join(err, c.signal(os.Kill), os.RemoveAll(backup)) }()
	if err := errors.Join(fill(ctx, client, scattered, 0, keys), os.Mkdir(backup, 0o700)); err != nil {
		return err
	}
	m.flags = []string{"--backup-to", backup, "--backup-every", "1s"}
	if _, err := c.restart(ctx, m); err != nil {
		return err
	}
	before, err := c.compactUntil(ctx, client, "muster_backup_complete_timestamp_seconds")
	if err != nil {
		return err
	}
	after, err := c.compactUntil(ctx, client, "muster_backup_verified_timestamp_seconds")
	if err != nil {
		return err
	}
	status, err := client.Status(ctx, m.clientURL)
	if err == nil {
		results.add("check of the backup: written, over the database", "", lowerIsBetter, c.kind.name, (after-before)/float64(status.DbSizeInUse))
	}
	return err
}

// compactUntil writes and compacts until a metric is set, and returns the bytes that the member has written.
func (c *cluster) compactUntil(ctx context.Context, client *clientv3.Client, metric string) (float64, error) {
	for {
		put, err := client.Put(ctx, rangedKey, newValue())
		if err != nil {
			return 0, err
		}
		_, err = client.Compact(ctx, put.Header.Revision)
		at, unread := c.members[0].metric(ctx, metric)
		if at > 0 {
			return c.written()
		}
		if err := errors.Join(err, unread, wait(ctx, time.Second)); err != nil {
			return 0, err
		}
	}
}
