package pki

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

// alertRules stands for the alert rules of an etcd in the records of exports. They have the end of
// a certificate, because etcd has no metric for it.
func alertRules() leaf { return leaf{path: "alert-rules"} }

// NoteRules remembers that alert rules with the end of a certificate were written. Copies reports them
// as due after to.RenewAt. The certificate is a path relative to the directory.
func (s *Store) NoteRules(ctx context.Context, certificate string, to Destination) error {
	return s.locked(ctx, func(d directory) error {
		text, err := d.readFile(certificate)
		if err != nil {
			return err
		}
		return s.noteCopy(d, alertRules(), text, to)
	})
}

// rules returns the records of NoteRules.
func (d directory) rules(now time.Time) (copies []Copy, _ error) {
	for _, file := range d.recordFiles(alertRules()) {
		text, err := d.readFile(file)
		if err != nil {
			return nil, err
		}
		if r := parseRecord(text); r.cert != nil {
			due := !r.RenewAt.IsZero() && now.After(r.RenewAt)
			copies = append(copies, Copy{
				Path: monitoring().certPath(), Destination: r.Destination, End: r.cert.NotAfter, Due: due, Trace: d.path(file),
			})
		}
	}
	return copies, nil
}

// ForgetRules undoes NoteRules for a destination, whose rules no longer have a date.
func (s *Store) ForgetRules(ctx context.Context, to Destination) error {
	file := recordPath(alertRules(), to.Dir)
	if _, err := os.Stat(filepath.Join(s.look().root, file)); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return s.locked(ctx, func(d directory) error {
		if err := d.removeFile(file); err != nil {
			return fmt.Errorf("forget the alert rules in %s: %w", to.Dir, err)
		}
		return nil
	})
}
