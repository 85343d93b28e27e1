package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os/signal"
	"syscall"

	"muster/kvserver/hint"
	"muster/kvserver/salvage"
)

const salvageCommand = "salvage"

const salvageHelp = `usage: musterd salvage [--etcd PROGRAM] [--compare LINEAGE] [--keep-free BYTES] [--stream] DATA_DIR [FILE]

salvage saves the data of a member that does not run, with everything in its log, as a
snapshot. Use it when the cluster has lost its quorum for good. The data directory does not
change. Without FILE it prints only how complete the data is: the member with the highest
term, and then the highest index, has every acknowledged write that the others have.

  --etcd PROGRAM     the etcd that has written the data, if it was not musterd
  --compare LINEAGE  the "lineage" of another member; "differs" is printed if the two have
                     different timelines, so that each may have writes that the other lacks
  --keep-free BYTES  give up when the disk has less free space; use it beside a running member
  --stream           print the size of the snapshot in one line, and then the snapshot;
                     only without FILE
`

func runSalvage(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	var options salvage.Options
	flags := flag.NewFlagSet(salvageCommand, flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.StringVar(&options.Etcd, "etcd", "", "")
	flags.StringVar(&options.Compare, "compare", "", "")
	flags.Uint64Var(&options.KeepFree, "keep-free", 0, "")
	stream := flags.Bool("stream", false, "")
	err := flags.Parse(args)
	if errors.Is(err, flag.ErrHelp) {
		_, err := io.WriteString(stdout, salvageHelp)
		return err
	}
	if err == nil && (flags.NArg() < 1 || flags.NArg() > 2) {
		err = errors.New("salvage needs a data directory and at most one file")
	}
	if err == nil && *stream && flags.Arg(1)+options.Compare != "" {
		err = errors.New("--stream takes no file and no --compare")
	}
	if err != nil {
		return usageError{hint.Add(err, "run musterd salvage --help")}
	}
	options.Dir, options.File = flags.Arg(0), flags.Arg(1)
	options.Logger = slog.New(slog.NewTextHandler(stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
	if *stream {
		signal.Ignore(syscall.SIGPIPE) // the copy of the data must be removed after the reader has left
		return salvage.Stream(ctx, options, stdout)
	}
	state, err := salvage.Run(ctx, options)
	if err != nil {
		return fmt.Errorf("salvage: %w", err)
	}
	return json.NewEncoder(stdout).Encode(state)
}
