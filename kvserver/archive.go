package kvserver

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"filippo.io/age"
	"github.com/jonboulle/clockwork"

	"muster/kvserver/archive"
	"muster/kvserver/hint"
	"muster/kvserver/internal/backup/etcdsnap"
	"muster/kvserver/report"
	"muster/pki/userkey"
)

func (a Archive) check() error {
	if a.Place.URL == "" {
		return nil
	}
	if err := a.Place.Check(); err != nil {
		return fmt.Errorf("--backup-to: %w", err)
	}
	if a.Every <= 0 || a.Keep <= 0 {
		return errors.New("--backup-every and --backup-keep must be greater than 0")
	}
	if a.KeepDaily < 0 || a.KeepMonthly < 0 {
		return errors.New("--backup-keep-daily and --backup-keep-monthly must not be negative")
	}
	_, err := a.recipient()
	return err
}

func (a Archive) recipient() (age.Recipient, error) {
	if a.Recipient == "" {
		return nil, nil
	}
	recipient, err := userkey.ParseRecipients(a.Recipient)
	if err != nil {
		return nil, hint.Add(fmt.Errorf("--backup-recipient %w", err),
			"use public keys that age-keygen prints, with commas between them: age1...,age1...")
	}
	return recipient, nil
}

func (a Archive) backlogBytes() uint64 {
	if a.Place.URL == "" {
		return 0
	}
	return a.BacklogBytes
}

// archive starts the continuous backup.
func (s *Server) archive(ctx context.Context) error {
	c := s.config.Archive
	if c.Place.URL == "" {
		return nil
	}
	recipient, err := c.recipient()
	if err != nil {
		return err
	}
	token, _ := report.SplitToken(s.config.InitialClusterToken)
	config := archive.Config{
		Place: c.Place, Source: s.replica, Linearize: s.replica.Linearize, Every: c.Every, Keep: c.Keep, Recipient: recipient,
		Dir: filepath.Join(s.config.DataDir, "verify"), DiskRecord: filepath.Join(s.config.DataDir, "backup-disk"), Archived: s.replica.Archived,
		KeepDaily: c.KeepDaily, KeepMonthly: c.KeepMonthly,
		Export: etcdsnap.Write, Token: token, Name: c.ClusterName,
		Metrics: archive.NewMetrics(s.metrics.registry), Clock: clockwork.NewRealClock(), Logger: s.config.Logger, Platform: s.config.Platform,
	}
	writer, err := archive.NewWriter(config)
	if err != nil {
		return err
	}
	s.backupProbe, s.backup = writer, writer
	s.serve("continuous backup", func() error { writer.Run(ctx); return nil })
	return nil
}
