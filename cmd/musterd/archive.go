package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"time"

	"filippo.io/age"

	"muster/kvserver/archive"
	"muster/kvserver/disk"
	"muster/kvserver/hint"
	"muster/kvserver/report"
	"muster/pki/userkey"
)

const archiveCommand = "archive"

const archiveHelp = `usage: musterd archive [flags] list URL
       musterd archive [flags] save URL FILE
       musterd archive [flags] probe URL
       musterd archive [flags] --key KEY changes URL FILE
       musterd archive [flags] --keep DURATION expired URL

list prints the times for which the continuous backup at URL has every state. save writes
the state at one of these times as a snapshot. probe writes, reads, lists and deletes a
small object. changes writes the changes of keys to FILE as JSON, with their values: those
from the newest snapshot on, or from the last one before --at until the next.
expired counts the objects that a retention would delete now.

  --at TIME           the time, such as 2026-12-18T14:05:00Z (default the newest state)
  --history ID        the history, as list prints it, if several clusters have written here
  --remains           for list: also the history that was written last, if it has no snapshot
  --key KEY           a key for changes; may be repeated
  --related REGEXP    for the key before it: also say when other keys that match were created and deleted
  --names REGEXP      for changes: also list the keys that match
  --keep DURATION     the retention for expired, with --keep-daily N and --keep-monthly N
  --endpoint URL      S3-compatible service (default AWS)
  --credentials FILE  keys for the bucket, in the format of ~/.aws/credentials
  --ca FILE           certificate of the S3 service's CA
  --region NAME       region of the bucket
  --addressing STYLE  path or virtual (default auto)
  --proxy URL         proxy for the bucket
  --identity FILE     age identity file that decrypts the backup
  --try-all           for save: also count the snapshots that the identity cannot decrypt
  --keep-free BYTES   give up when the disk of FILE has less free space
`

func runArchive(ctx context.Context, args []string, stdout io.Writer) error {
	var place archive.Place
	var at, history, identity string
	flags := flag.NewFlagSet(archiveCommand, flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.StringVar(&at, "at", "", "")
	flags.StringVar(&history, "history", "", "")
	remains := flags.Bool("remains", false, "")
	var wanted wantedChanges
	wanted.addFlags(flags)
	addPlaceFlags(flags, &place)
	flags.StringVar(&identity, "identity", "", "")
	tryAll := flags.Bool("try-all", false, "")
	var retention archive.Retention
	flags.DurationVar(&retention.Keep, "keep", 0, "")
	flags.IntVar(&retention.Daily, "keep-daily", 0, "")
	flags.IntVar(&retention.Monthly, "keep-monthly", 0, "")
	keepFree := flags.Uint64("keep-free", 0, "")
	err := flags.Parse(args)
	if errors.Is(err, flag.ErrHelp) {
		_, err := io.WriteString(stdout, archiveHelp)
		return err
	}
	arguments := map[string]int{"list": 2, "expired": 2, "probe": 2, "save": 3, "changes": 3}[flags.Arg(0)]
	if err == nil && (arguments == 0 || flags.NArg() != arguments || (flags.Arg(0) == "changes") != (len(wanted.keys) > 0)) {
		err = errors.New("archive needs list URL, save URL FILE, probe URL, expired URL or --key KEY changes URL FILE")
	}
	if err != nil {
		return usageError{hint.Add(err, "run musterd archive --help")}
	}
	var when time.Time
	if at != "" {
		if when, err = time.Parse(time.RFC3339, at); err != nil {
			return usageError{hint.Add(fmt.Errorf("--at: %q is not a time", at), "write it as 2026-12-18T14:05:00Z")}
		}
	}
	identities, err := readIdentities(identity)
	if err != nil {
		return usageError{fmt.Errorf("--identity: %w", err)}
	}
	place.URL = flags.Arg(1)
	store, err := place.Open()
	if err != nil {
		return usageError{err}
	}
	if file := flags.Arg(2); file != "" && *keepFree > 0 {
		var stop func()
		ctx, stop = disk.WhileFree(ctx, filepath.Dir(file), *keepFree)
		defer stop()
	}
	var result any
	switch flags.Arg(0) {
	case "list":
		result, err = listSpans(ctx, store, *remains)
	case "expired":
		result, err = retention.Expired(ctx, store, time.Now())
	case "probe":
		probe := place.Probe(ctx)
		if result = probe; probe.Error != "" {
			err = hint.Add(errors.New(probe.Error), "%s", probe.Hint)
		}
	case "changes":
		result, err = wanted.save(ctx, store, archive.Point{At: when, History: history}, flags.Arg(2), identities)
	default:
		result, err = saveState(ctx, store, archive.Point{At: when, History: history}, flags.Arg(2), identities, *tryAll)
	}
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	return json.NewEncoder(stdout).Encode(result)
}

func saveState(ctx context.Context, store archive.Store, at archive.Point, file string, ids []age.Identity, tryAll bool) (any, error) {
	state, err := at.Save(ctx, store, file, ids)
	if err == nil && tryAll {
		state.Decryption = archive.TryIdentities(ctx, store, ids)
	}
	return state, err
}

func addPlaceFlags(flags *flag.FlagSet, place *archive.Place) {
	flags.StringVar(&place.Endpoint, "endpoint", "", "")
	flags.StringVar(&place.Credentials, "credentials", "", "")
	flags.StringVar(&place.CA, "ca", "", "")
	flags.StringVar(&place.Region, "region", "", "")
	flags.StringVar(&place.Addressing, "addressing", "", "")
	flags.StringVar(&place.Proxy, "proxy", "", "")
}

// listedSpan is an element of the output of list.
type listedSpan struct {
	archive.Span
	Stored []report.Stored `json:"stored"`
}

func listSpans(ctx context.Context, store archive.Store, withRemains bool) (all []listedSpan, err error) {
	list := archive.History
	if withRemains {
		list = archive.HistoryWithRemains
	}
	spans, err := list(ctx, store)
	for _, s := range spans {
		all = append(all, listedSpan{s, s.Stored()})
	}
	return all, err
}

type wantedChanges struct {
	keys  []archive.Followed
	names *regexp.Regexp
}

func (w *wantedChanges) addFlags(flags *flag.FlagSet) {
	compile := func(to **regexp.Regexp, pattern string) (err error) {
		if pattern != "" {
			*to, err = regexp.Compile(pattern)
		}
		return err
	}
	flags.Func("key", "", func(key string) error {
		w.keys = append(w.keys, archive.Followed{Key: []byte(key)})
		return nil
	})
	flags.Func("related", "", func(pattern string) error {
		if len(w.keys) == 0 {
			return errors.New("it has to follow --key")
		}
		return compile(&w.keys[len(w.keys)-1].Related, pattern)
	})
	flags.Func("names", "", func(pattern string) error { return compile(&w.names, pattern) })
}

// save writes a file, because the values are secret and can be large.
func (w *wantedChanges) save(ctx context.Context, store archive.Store, from archive.Point, file string, ids []age.Identity) (any, error) {
	segment, err := from.Changes(ctx, store, w.keys, w.names, file+".work", ids)
	if err != nil {
		return nil, err
	}
	text, err := json.Marshal(segment)
	if err != nil {
		return nil, err
	}
	return map[string]int{"keys": len(segment.Keys)}, os.WriteFile(file, text, 0o600)
}

func readIdentities(path string) ([]age.Identity, error) {
	if path == "" {
		return nil, nil
	}
	identity, err := userkey.ReadIdentity(path, userkey.AskPassphrase)
	return []age.Identity{identity}, err
}
