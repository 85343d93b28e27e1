// Package logs reads and merges what the members have logged, from the journal or from the files of a pod.
package logs

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/journal"
	"muster/provision/remote"
)

// Options are as in provision.LogOptions.
type Options struct {
	Since  time.Time
	Lines  int
	Follow bool
}

// Read hands on the entries of the connected hosts, in the order of time. Its error includes those of the unreachable ones.
func Read(ctx context.Context, r *engine.Run, unreachable []error, logs Options, emit func(journal.Entry) error) error {
	reading, stop := context.WithCancel(ctx)
	defer stop()
	var readers sync.WaitGroup
	errs := make([]error, len(r.Hosts))
	sources := make([]chan journal.Entry, len(r.Hosts))
	for i, h := range r.Hosts {
		sources[i] = make(chan journal.Entry, 64)
		readers.Go(func() {
			defer close(sources[i])
			if h.Remote == nil {
				return
			}
			errs[i] = readJournal(reading, h, logs, func(e journal.Entry) error {
				select {
				case sources[i] <- e:
					return nil
				case <-reading.Done():
					return context.Cause(reading)
				}
			})
		})
	}
	var err error
	if logs.Follow {
		err = journal.Follow(ctx, together(reading, sources), followHold, emit)
	} else {
		err = journal.Merge(ctx, receivers(sources), emit)
	}
	stop()
	readers.Wait()
	if err != nil || ctx.Err() != nil {
		return err
	}
	return errors.Join(append(unreachable, errs...)...)
}

// followHold is how long an entry is held back while others are followed, so
// that what happened before on another host can come first.
const followHold = 2 * followPoll

// journalScript looks into the journal once for every line of standard input:
// behind the cursor that the line holds, or, when it is empty, as far back as
// is wanted. An empty line ends each answer. Nothing is left on the host when
// the connection ends, as "journalctl -f" would be until the next entry.
const journalScript = `while read -r cursor; do
	if [ -n "$cursor" ]; then
		journalctl --after-cursor "$cursor" -u "$2" -o json --no-pager -q 2>&1
	else
		journalctl "$@" 2>&1
	fi
	echo
done`

func journalCommand(h *engine.Host, logs Options) remote.Command {
	args := []string{"-u", h.Want.Units[0].Name, "-o", "json", "--no-pager", "-q"}
	if logs.Lines >= 0 {
		args = append(args, "-n", fmt.Sprint(logs.Lines))
	}
	if !logs.Since.IsZero() {
		args = append(args, "--since", fmt.Sprintf("@%d", logs.Since.Unix()))
	}
	return remote.Command{Label: "read the journal", Script: journalScript, Args: args}
}

// containerScript is journalScript for the files in which the kubelet keeps what
// the pod prints. A cursor is the name of a file and a number of lines. $1 is how
// many lines are wanted at first.
var containerScript = strings.ReplaceAll(containerSource, "@PodLogs@", desired.PodLogs)

//go:embed scripts/container.sh
var containerSource string

func containerCommand(logs Options) remote.Command {
	args := []string{""}
	if logs.Lines >= 0 {
		args[0] = fmt.Sprint(logs.Lines)
	}
	return remote.Command{Label: "read the output of the pod", Script: containerScript, Args: args}
}

// followPoll is the time between two looks into a journal that is followed.
const followPoll = 500 * time.Millisecond

// readJournal hands on the entries of one host.
func readJournal(ctx context.Context, h *engine.Host, logs Options, emit func(journal.Entry) error) error {
	command, newReader := journalCommand(h, logs), journal.NewReader
	if h.Want.Units[0].IsPod() {
		command, newReader = containerCommand(logs), journal.NewContainerReader
	}
	command.AsLogin = h.Remote.Privilege().Problem != ""
	p, err := h.Remote.Start(command)
	if err != nil {
		return err
	}
	end := context.AfterFunc(ctx, func() { _ = p.Close() })
	defer func() {
		if end() {
			_ = p.Close() // everything it had to say is read
		}
	}()
	reader, cursor := newReader(h.Name, p.Stdout), ""
	tick := time.NewTicker(followPoll)
	defer tick.Stop()
	for {
		_, err := fmt.Fprintln(p.Stdin, cursor)
		if err == nil {
			err = reader.Read(func(e journal.Entry) error {
				cursor = e.Cursor
				if e.Time.Before(logs.Since) {
					return nil
				}
				return emit(e)
			})
		}
		switch {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, io.EOF):
			return fmt.Errorf("%s: read the journal: %w", h.Name, remote.ErrConnectionLost)
		case err != nil || !logs.Follow:
			return err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil
		}
	}
}

// together joins the sources into one channel, which is closed when all are.
func together(ctx context.Context, sources []chan journal.Entry) <-chan journal.Entry {
	all := make(chan journal.Entry)
	var copies sync.WaitGroup
	for _, s := range sources {
		copies.Go(func() {
			for e := range s {
				select {
				case all <- e:
				case <-ctx.Done():
					return
				}
			}
		})
	}
	go func() {
		copies.Wait()
		close(all)
	}()
	return all
}

func receivers(sources []chan journal.Entry) []<-chan journal.Entry {
	out := make([]<-chan journal.Entry, len(sources))
	for i, s := range sources {
		out[i] = s
	}
	return out
}
