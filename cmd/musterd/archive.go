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
	"muster/pki/userkey"
)

const archiveCommand = "archive"

const archiveHelp = `usage: musterd archive [flags] list URL
       musterd archive [flags] save URL FILE
       musterd archive [flags] probe URL
       musterd archive [flags] --key KEY changes URL FILE

list prints the times for which the continuous backup at URL has every state. save writes
the state at one of these times as a snapshot. probe writes, reads, lists and deletes a
small object. changes writes the changes of a key to FILE as JSON, with their values; with
--at it begins at the last snapshot before that time.

  --at TIME           the time, such as 2026-12-18T14:05:00Z (default the newest state)
  --history ID        the history, as list prints it, if several clusters have written here
  --key KEY           the key for changes
  --related REGEXP    for changes: also say when other keys that match were created and deleted
  --endpoint URL      S3-compatible service (default AWS)
  --credentials FILE  keys for the bucket, in the format of ~/.aws/credentials
  --ca FILE           certificate of the S3 service's CA
  --region NAME       region of the bucket
  --addressing STYLE  path or virtual (default auto)
  --proxy URL         proxy for the bucket
  --identity FILE     age identity file that decrypts the backup
  --keep-free BYTES   give up when the disk of FILE has less free space
`

func runArchive(ctx context.Context, args []string, stdout io.Writer) error {
	var place archive.Place
	var at, history, identity, key string
	flags := flag.NewFlagSet(archiveCommand, flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.StringVar(&at, "at", "", "")
	flags.StringVar(&history, "history", "", "")
	flags.StringVar(&key, "key", "", "")
	var related *regexp.Regexp
	flags.Func("related", "", func(pattern string) (err error) {
		related, err = regexp.Compile(pattern)
		return err
	})
	addPlaceFlags(flags, &place)
	flags.StringVar(&identity, "identity", "", "")
	keepFree := flags.Uint64("keep-free", 0, "")
	err := flags.Parse(args)
	if errors.Is(err, flag.ErrHelp) {
		_, err := io.WriteString(stdout, archiveHelp)
		return err
	}
	wanted := map[string]int{"list": 2, "probe": 2, "save": 3, "changes": 3}[flags.Arg(0)]
	if err == nil && (wanted == 0 || flags.NArg() != wanted || (flags.Arg(0) == "changes") != (key != "")) {
		err = errors.New("archive needs list URL, save URL FILE, probe URL or --key KEY changes URL FILE")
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
		result, err = archive.History(ctx, store)
	case "probe":
		probe := place.Probe(ctx)
		if result = probe; probe.Error != "" {
			err = hint.Add(errors.New(probe.Error), "%s", probe.Hint)
		}
	case "changes":
		result, err = saveChanges(ctx, store, archive.Point{At: when, History: history}, key, related, flags.Arg(2), identities)
	default:
		result, err = archive.Point{At: when, History: history}.Save(ctx, store, flags.Arg(2), identities)
	}
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	return json.NewEncoder(stdout).Encode(result)
}

func addPlaceFlags(flags *flag.FlagSet, place *archive.Place) {
	flags.StringVar(&place.Endpoint, "endpoint", "", "")
	flags.StringVar(&place.Credentials, "credentials", "", "")
	flags.StringVar(&place.CA, "ca", "", "")
	flags.StringVar(&place.Region, "region", "", "")
	flags.StringVar(&place.Addressing, "addressing", "", "")
	flags.StringVar(&place.Proxy, "proxy", "", "")
}

// saveChanges writes a file, because the values are secret and can be large.
func saveChanges(ctx context.Context, store archive.Store, from archive.Point, key string, related *regexp.Regexp, file string, identities []age.Identity) (any, error) {
	spans, err := from.Changes(ctx, store, []byte(key), related, file+".work", identities)
	if err != nil {
		return nil, err
	}
	text, err := json.Marshal(spans)
	if err != nil {
		return nil, err
	}
	return map[string]int{"spans": len(spans)}, os.WriteFile(file, text, 0o600)
}

func readIdentities(path string) ([]age.Identity, error) {
	if path == "" {
		return nil, nil
	}
	identity, err := userkey.ReadIdentity(path, userkey.AskPassphrase)
	return []age.Identity{identity}, err
}
