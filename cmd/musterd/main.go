// Command musterd is a replicated key-value server with etcd's API and flags.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"runtime"
	"runtime/debug"
	"strings"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/activation"
	"github.com/coreos/go-systemd/v22/daemon"
	"go.etcd.io/etcd/api/v3/version"
	"google.golang.org/grpc/grpclog"

	"muster/kvserver"
	"muster/kvserver/hint"
	"muster/kvserver/report"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	stderr := standardError()
	err := run(ctx, os.Args[1:], os.Environ(), os.Stdout, stderr)
	stop()
	if err != nil {
		queue := &queuedWriter{output: stderr}
		printErrors(queue, err)
		queue.flush(flushTimeout)
		os.Exit(exitCode(err))
	}
}

// printErrors prints every joined error with its hint.
func printErrors(w io.Writer, err error) {
	for _, each := range hint.Split(err) {
		fmt.Fprintln(w, "error:", strings.ReplaceAll(report.WithCode(each).Error(), "\n", "; "))
		if fix := hint.Of(each); fix != "" {
			fmt.Fprintln(w, "hint:", fix)
		}
	}
}

// usageError is a mistake on the command line; it exits with 2.
type usageError struct{ error }

func (e usageError) Unwrap() error { return e.error }

func exitCode(err error) int {
	if errors.As(err, &usageError{}) {
		return 2
	}
	return 1
}

func run(ctx context.Context, args, environment []string, stdout, stderr io.Writer) (err error) {
	if len(args) > 0 && args[0] == salvageCommand {
		return runSalvage(withProgress(ctx, environment, stderr), args[1:], stdout, stderr)
	}
	if len(args) > 0 && args[0] == archiveCommand {
		return runArchive(withProgress(ctx, environment, stderr), args[1:], stdout)
	}
	if len(args) > 0 && args[0] == sendCommand {
		return runSend(ctx, args[1:], stdout)
	}
	if len(args) > 0 && args[0] == prepareCommand {
		return runPrepare(withProgress(ctx, environment, stderr), args[1:], os.Stdin, stdout)
	}
	if len(args) > 0 && args[0] == report.CheckStartFlag {
		return checkStart(args[1:], environment, stdout)
	}
	options, err := parse(args, environment)
	switch {
	case errors.Is(err, flag.ErrHelp):
		printHelp(stdout)
		return nil
	case err != nil:
		return usageError{err}
	case options.checkStart:
		return checkStart(args, environment, stdout)
	case options.version:
		printVersion(stdout)
		return nil
	}
	// A member outlives its terminal and the reader of its log. The commands above do not.
	signal.Ignore(syscall.SIGHUP, syscall.SIGPIPE)
	logger, closeLog, err := options.log.open(stdout, stderr)
	if err != nil {
		return usageError{err}
	}
	defer closeLog()
	defer func() {
		if err != nil && !options.log.onStderr() { // where main prints it
			logger.Error("stopped", "error", report.WithCode(err))
		}
	}()
	options.config.Logger = logger
	for _, note := range options.notes {
		logger.Warn(note)
	}
	grpclog.SetLoggerV2(grpclog.NewLoggerV2(io.Discard, io.Discard, slogWriter{logger}))
	if options.config.Inherited, err = activation.Listeners(); err != nil {
		return fmt.Errorf("use the sockets passed by systemd: %w", err)
	}
	server, err := kvserver.StartContext(ctx, options.config)
	if err != nil {
		return err
	}
	tuneCollector(ctx, environment)
	go func() {
		select {
		case <-server.Ready():
			logger.Info("ready to serve client requests", "name", options.config.Name, "client-urls", options.config.AdvertiseClientURLs)
			if _, err := daemon.SdNotify(false, daemon.SdNotifyReady); err != nil {
				logger.Warn("cannot notify systemd that the member is ready", "error", err)
			}
		case <-ctx.Done():
		}
	}()
	err = server.Wait(ctx)
	logger.Info("stopping", "error", err)
	if _, notifyErr := daemon.SdNotify(false, daemon.SdNotifyStopping); notifyErr != nil {
		logger.Warn("cannot notify systemd that the member is stopping", "error", notifyErr)
	}
	if errors.Is(err, kvserver.ErrRemoved) {
		return errors.Join(err, closeInTime(server.Close)) // nothing is wrong with the disk
	}
	if err != nil {
		return err // the data on disk may be wrong: do not flush it or transfer leadership
	}
	return closeInTime(server.Close)
}

const closeTimeout = 15 * time.Second

// closeInTime gives up on a stop that waits for the disk. The raft log has all acknowledged writes.
func closeInTime(closeServer func() error) error {
	closed := make(chan error, 1)
	go func() { closed <- closeServer() }()
	select {
	case err := <-closed:
		return err
	case <-time.After(closeTimeout):
		return hint.Add(fmt.Errorf("the member has not closed its files within %v", closeTimeout), "check the disk; no acknowledged write is lost")
	}
}

// slogWriter writes gRPC's errors to the log. gRPC prints them in its own format.
type slogWriter struct{ logger *slog.Logger }

func (w slogWriter) Write(line []byte) (int, error) {
	w.logger.Warn("grpc: " + strings.TrimSpace(string(line)))
	return len(line), nil
}

// printVersion begins as etcd's does: tools grep it.
func printVersion(w io.Writer) {
	revision := "unknown"
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, setting := range info.Settings {
			if setting.Key == "vcs.revision" {
				revision = setting.Value
			}
		}
	}
	fmt.Fprintf(w, "etcd Version: %s\nGit SHA: %s\nGo Version: %s\nGo OS/Arch: %s/%s\nmusterd Version: %s\n",
		version.Version, revision, runtime.Version(), runtime.GOOS, runtime.GOARCH, report.Release())
}
