package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"time"

	"filippo.io/age"

	"muster/kvserver/archive"
	"muster/kvserver/hint"
)

const archiveCommand = "archive"

const archiveHelp = `usage: musterd archive [flags] list URL
       musterd archive [flags] save URL FILE
       musterd archive [flags] probe URL

list prints the times for which the continuous backup at URL has every state. save writes
the state at one of these times as a snapshot. probe writes, reads, lists and deletes a
small object.

  --at TIME           the time, such as 2026-12-18T14:05:00Z (default the newest state)
  --history ID        the history, as list prints it, if several clusters have written here
  --endpoint URL      S3-compatible store (default AWS)
  --credentials FILE  keys for the store, in the format of ~/.aws/credentials
  --ca FILE           certificate of the store's CA
  --region NAME       region of the bucket
  --addressing STYLE  path or virtual (default auto)
  --proxy URL         proxy for the store
  --identity FILE     age identity file that decrypts the backup
`

func runArchive(ctx context.Context, args []string, stdout io.Writer) error {
	var place archive.Place
	var at, history, identity string
	flags := flag.NewFlagSet(archiveCommand, flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.StringVar(&at, "at", "", "")
	flags.StringVar(&history, "history", "", "")
	flags.StringVar(&place.Endpoint, "endpoint", "", "")
	flags.StringVar(&place.Credentials, "credentials", "", "")
	flags.StringVar(&place.CA, "ca", "", "")
	flags.StringVar(&place.Region, "region", "", "")
	flags.StringVar(&place.Addressing, "addressing", "", "")
	flags.StringVar(&place.Proxy, "proxy", "", "")
	flags.StringVar(&identity, "identity", "", "")
	err := flags.Parse(args)
	if errors.Is(err, flag.ErrHelp) {
		_, err := io.WriteString(stdout, archiveHelp)
		return err
	}
	wanted := map[string]int{"list": 2, "probe": 2, "save": 3}[flags.Arg(0)]
	if err == nil && (wanted == 0 || flags.NArg() != wanted) {
		err = errors.New("archive needs list URL, save URL FILE or probe URL")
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
	var result any
	switch flags.Arg(0) {
	case "list":
		result, err = archive.History(ctx, store)
	case "probe":
		probe := place.Probe(ctx)
		if result = probe; probe.Error != "" {
			err = hint.Add(errors.New(probe.Error), "%s", probe.Hint)
		}
	default:
		result, err = archive.Point{At: when, History: history}.Save(ctx, store, flags.Arg(2), identities)
	}
	if err != nil {
		return err
	}
	return json.NewEncoder(stdout).Encode(result)
}

func readIdentities(path string) ([]age.Identity, error) {
	if path == "" {
		return nil, nil
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return age.ParseIdentities(file)
}
