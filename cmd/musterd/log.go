package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/coreos/go-systemd/v22/journal"
	"golang.org/x/sys/unix"
	"gopkg.in/natefinch/lumberjack.v2"

	"muster/kvserver/hint"
)

// logOptions say what is logged, how, and where to.
type logOptions struct {
	level  string
	format string
	// outputs are default, stdout, stderr, systemd/journal and paths of files.
	outputs  []string
	rotate   bool
	rotation string // JSON, of the one file among the outputs
}

const (
	defaultOutput = "default"
	journalOutput = "systemd/journal"
)

func defaultLog() logOptions {
	return logOptions{
		level: "info", format: "json", outputs: []string{defaultOutput},
		rotation: `{"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false}`,
	}
}

// levels are the log levels of etcd. musterd logs nothing above the level error:
// what etcd logs before a panic or an exit is an error here.
var levels = map[string]slog.Level{
	"debug": slog.LevelDebug, "info": slog.LevelInfo, "warn": slog.LevelWarn, "error": slog.LevelError,
	"panic": slog.LevelError + 1, "fatal": slog.LevelError + 1,
}

// open returns the logger, and what closes its files.
func (o logOptions) open(stdout, stderr io.Writer) (*slog.Logger, func(), error) {
	if err := o.try(); err != nil {
		return nil, nil, err
	}
	if slices.Contains(o.outputs, journalOutput) {
		var queue logQueue
		send := func(message string, priority journal.Priority, fields map[string]string) error {
			queue.add(func() { _ = journal.Send(message, priority, fields) })
			return nil
		}
		return slog.New(newJournalHandler(o.handler, send)), func() { queue.flush(flushTimeout) }, nil
	}
	var writers []io.Writer
	var queues []*queuedWriter
	files := map[*queuedWriter]io.Closer{}
	add := func(output io.Writer) *queuedWriter {
		queue := &queuedWriter{output: output}
		writers = append(writers, queue)
		queues = append(queues, queue)
		return queue
	}
	closeAll := func() {
		for _, queue := range queues {
			if file := files[queue]; file != nil {
				queue.add(func() { _ = file.Close() })
			}
			queue.flush(flushTimeout)
		}
	}
	for _, output := range o.outputs {
		switch output {
		case defaultOutput, "stderr":
			add(stderr)
		case "stdout":
			add(stdout)
		default:
			file, err := o.file(output)
			if err != nil {
				closeAll()
				return nil, nil, fmt.Errorf("--log-outputs: %w", err)
			}
			files[add(file)] = file
		}
	}
	return slog.New(o.handler(io.MultiWriter(writers...))), closeAll, nil
}

// try returns why the log cannot be opened, and creates no file.
func (o logOptions) try() error {
	if err := o.check(); err != nil {
		return err
	}
	for _, output := range o.outputs {
		switch output {
		case defaultOutput, "stderr", "stdout":
		case journalOutput:
			if !journal.Enabled() {
				return hint.Add(errors.New("--log-outputs=systemd/journal: this host has no journal"), "use stderr or a file path")
			}
		default:
			if err := tryFile(output); err != nil && !o.rotate { // a rotated file is created with its directory, at the first line
				return fmt.Errorf("--log-outputs: %w", &fs.PathError{Op: "open", Path: output, Err: err})
			}
		}
	}
	return nil
}

func tryFile(name string) error {
	if info, err := os.Stat(name); errors.Is(err, fs.ErrNotExist) {
		name = path.Dir(name)
	} else if err == nil && info.IsDir() {
		return unix.EISDIR
	}
	return unix.Faccessat(unix.AT_FDCWD, name, unix.W_OK, unix.AT_EACCESS)
}

// onStderr reports whether the log goes to standard error.
func (o logOptions) onStderr() bool {
	return slices.Contains(o.outputs, defaultOutput) || slices.Contains(o.outputs, "stderr")
}

// check refuses what etcd refuses (server/embed/config_logging.go).
func (o logOptions) check() error {
	var paths []string
	for _, output := range o.outputs {
		if !slices.Contains([]string{defaultOutput, "stderr", "stdout"}, output) {
			paths = append(paths, output)
		}
	}
	switch {
	case len(o.outputs) > 1 && slices.Contains(o.outputs, defaultOutput):
		return hint.Add(errors.New(`multi logoutput for "default" is not supported yet`), "use stderr instead")
	case len(o.outputs) > 1 && slices.Contains(paths, journalOutput):
		return hint.Add(fmt.Errorf("--log-outputs=%s: systemd/journal cannot be combined with other outputs", strings.Join(o.outputs, ",")), "remove the others")
	case o.rotate && (len(paths) != 1 || paths[0] == journalOutput):
		return errors.New("--log-outputs requires a single file path when --log-rotate-config-json is defined")
	case o.rotate:
		return o.checkRotation()
	}
	return nil
}

func (o logOptions) checkRotation() error {
	var syntax *json.SyntaxError
	var kind *json.UnmarshalTypeError
	switch err := json.Unmarshal([]byte(o.rotation), &lumberjack.Logger{}); {
	case errors.As(err, &syntax):
		return fmt.Errorf("improperly formatted log rotation config: %w", err)
	case errors.As(err, &kind):
		return fmt.Errorf("invalid log rotation config: %w", err)
	case err != nil:
		return fmt.Errorf("fail to unmarshal log rotation config: %w", err)
	}
	return nil
}

func (o logOptions) file(path string) (io.WriteCloser, error) {
	if !o.rotate {
		return os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	}
	rotated := &lumberjack.Logger{}
	if err := json.Unmarshal([]byte(o.rotation), rotated); err != nil {
		return nil, err
	}
	rotated.Filename = path
	return rotated, nil
}

// handler writes log lines. JSON lines have etcd's field names, such as ts, level
// and msg, so that log collectors find them.
func (o logOptions) handler(w io.Writer) slog.Handler {
	settings := &slog.HandlerOptions{Level: levels[o.level]}
	if o.format == "console" {
		settings.ReplaceAttr = func(_ []string, a slog.Attr) slog.Attr { return withHint(a) }
		return slog.NewTextHandler(w, settings)
	}
	settings.AddSource = true
	settings.ReplaceAttr = func(groups []string, a slog.Attr) slog.Attr {
		source, isSource := a.Value.Any().(*slog.Source)
		switch {
		case isSource && len(groups) == 0:
			dir, file := path.Split(source.File)
			return slog.String("caller", fmt.Sprintf("%s/%s:%d", path.Base(dir), file, source.Line))
		case a.Value.Kind() == slog.KindDuration:
			a.Value = slog.StringValue(a.Value.Duration().String())
		case len(groups) > 0:
		case a.Key == slog.TimeKey:
			return slog.String("ts", a.Value.Time().Format("2006-01-02T15:04:05.000000Z0700"))
		case a.Key == slog.LevelKey:
			a.Value = slog.StringValue(strings.ToLower(a.Value.String()))
		}
		return withHint(a)
	}
	return slog.NewJSONHandler(w, settings)
}

// withHint adds the attribute hint to an error that has hints.
func withHint(a slog.Attr) slog.Attr {
	err, ok := a.Value.Any().(error)
	if !ok {
		return a
	}
	var fixes []string
	for _, each := range hint.Split(err) {
		if fix := hint.Of(each); fix != "" {
			fixes = append(fixes, fix)
		}
	}
	if len(fixes) == 0 {
		return a
	}
	return slog.Attr{Value: slog.GroupValue(slog.String(a.Key, err.Error()), slog.String("hint", strings.Join(fixes, "; ")))}
}
