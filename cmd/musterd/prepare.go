package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"muster/kvserver"
	"muster/kvserver/hint"
)

const prepareCommand = "prepare"

const prepareHelp = `usage: musterd prepare [--revision N] [--disarm] [--admit USER] [--await-sequel] SNAPSHOT DIR
       musterd prepare --sequel-after N SNAPSHOT FILE
       musterd prepare --excerpt SNAPSHOT FILE
       musterd prepare --in-use [--revision N] SNAPSHOT

muster runs this command during a restore. It builds the database of a new member in DIR, and
prints its revision, number of keys and hash.

  --revision N      begin at this revision, with all earlier ones compacted
  --disarm          leave out the alarms
  --admit USER      give this user the role root if authentication is enabled
  --await-sequel    print a line when the keys are loaded, then read a sequel from the input
  --sequel-after N  only write a sequel: the snapshot without the changes up to this revision
  --excerpt         only describe the snapshot, and write its users and encrypted values
  --in-use          only print the bytes that the database would count for its quota
`

func runPrepare(ctx context.Context, args []string, stdin io.Reader, stdout io.Writer) error {
	var changes kvserver.SnapshotChanges
	flags := flag.NewFlagSet(prepareCommand, flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.Int64Var(&changes.Revision, "revision", 0, "")
	flags.BoolVar(&changes.Disarm, "disarm", false, "")
	flags.StringVar(&changes.Admit, "admit", "", "")
	awaits, after, excerpt := flags.Bool("await-sequel", false, ""), flags.Int64("sequel-after", 0, ""), flags.Bool("excerpt", false, "")
	measures := flags.Bool("in-use", false, "")
	err := flags.Parse(args)
	if errors.Is(err, flag.ErrHelp) {
		_, err := io.WriteString(stdout, prepareHelp)
		return err
	}
	if err == nil && *measures && flags.NArg() == 1 {
		return printInUse(ctx, flags.Arg(0), changes.Revision, stdout)
	}
	if err == nil && *measures {
		err = errors.New("prepare --in-use needs one snapshot")
	}
	if err == nil && flags.NArg() != 2 {
		err = errors.New("prepare needs a snapshot and a target")
	}
	if err != nil {
		return usageError{hint.Add(err, "run musterd prepare --help")}
	}
	snapshot, target := flags.Arg(0), flags.Arg(1)
	if *awaits {
		changes.Sequel = func() (*kvserver.SnapshotFile, error) {
			fmt.Fprintln(stdout, "loaded")
			return receiveSequel(ctx, stdin, filepath.Join(target, "sequel.db"))
		}
	}
	var result any
	switch {
	case *after > 0:
		return derive(ctx, snapshot, target, func(f *kvserver.SnapshotFile, w io.Writer) error { return f.WriteSequel(ctx, *after, w) })
	case *excerpt:
		err = derive(ctx, snapshot, target, func(f *kvserver.SnapshotFile, w io.Writer) (err error) {
			result, err = f.Describe(ctx, w)
			return err
		})
	default:
		result, err = kvserver.Prepare(ctx, snapshot, target, changes)
	}
	if err != nil {
		return err
	}
	return json.NewEncoder(stdout).Encode(result)
}

func printInUse(ctx context.Context, snapshot string, revision int64, stdout io.Writer) error {
	file, err := kvserver.OpenUnverifiedSnapshot(ctx, snapshot)
	if err != nil {
		return err
	}
	size, err := file.InUse(ctx, revision)
	if err == nil {
		_, err = fmt.Fprintln(stdout, size)
	}
	return errors.Join(err, file.Close())
}

// derive writes a file from a snapshot.
func derive(ctx context.Context, snapshot, target string, write func(*kvserver.SnapshotFile, io.Writer) error) error {
	file, err := kvserver.OpenUnverifiedSnapshot(ctx, snapshot)
	if err != nil {
		return err
	}
	return errors.Join(writePrivate(target, func(w io.Writer) error { return write(file, w) }), file.Close())
}

func receiveSequel(ctx context.Context, from io.Reader, path string) (*kvserver.SnapshotFile, error) {
	defer os.Remove(path) //nolint:errcheck // it goes with its directory
	err := writePrivate(path, func(w io.Writer) error {
		_, err := io.Copy(w, from)
		return err
	})
	if err != nil {
		return nil, err
	}
	return kvserver.OpenSnapshot(ctx, path)
}

func writePrivate(path string, write func(io.Writer) error) error {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	buffered := bufio.NewWriter(file)
	return errors.Join(write(buffered), buffered.Flush(), file.Close())
}
