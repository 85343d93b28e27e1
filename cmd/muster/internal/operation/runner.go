// Package operation connects an operation of package provision to the command line: it turns flags into options,
// and asks about the risks.
package operation

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"muster/cmd/muster/internal/backups"
	"muster/cmd/muster/internal/operation/credentials"
	"muster/cmd/muster/internal/ui/errortext"
	"muster/cmd/muster/internal/ui/progress"
	"muster/cmd/muster/internal/ui/prompt"
	"muster/cmd/muster/internal/ui/terminal"
	"muster/cmd/muster/internal/ui/view"
	"muster/pki"
	"muster/provision"
	"muster/provision/inventory"
	"muster/provision/remote"
)

// Runner has what the operations of one command line share: the log, the SSH connections, the secrets and the risks.
type Runner struct {
	Progress    *progress.Display
	Credentials *credentials.Store
	Risks       *Risks
	// Log is set by OpenLog.
	Log            *slog.Logger
	ConnectTimeout time.Duration
	LockTimeout    time.Duration
	Reason         string
	// AwaitsBoot is set for the commands that meet new machines.
	AwaitsBoot bool

	io      *terminal.Streams
	prompt  *prompt.Prompter
	errors  *errortext.Printer
	masters remote.Masters
	logFile io.Closer
	// delegate replaces Options in the Runner for one of several clusters.
	delegate OptionsFunc
}

// OptionsFunc is the type of Runner.Options.
type OptionsFunc func(context.Context, Flags, progress.Reporter) provision.Options

// NewRunner returns a Runner whose log is not open yet.
func NewRunner(streams *terminal.Streams, prompter *prompt.Prompter, printer *errortext.Printer) *Runner {
	return &Runner{
		Progress: progress.NewDisplay(streams), Credentials: credentials.NewStore(prompter), Risks: &Risks{io: streams, prompt: prompter},
		io: streams, prompt: prompter, errors: printer,
	}
}

// ShareWith prepares the Runner for one of several clusters. It uses the log and the secrets of r, and leaves its
// options, with their prompts, to a function.
func (r *Runner) ShareWith(one *Runner, options OptionsFunc) {
	one.Log, one.Progress.Log, one.Credentials, one.delegate = r.Log, r.Log, r.Credentials, options
}

// OpenLog logs from a level on to standard error, and everything to a file, if that has a name.
func (r *Runner) OpenLog(level slog.Level, file string) error {
	var handler slog.Handler = slog.NewTextHandler(r.io.Err, &slog.HandlerOptions{Level: level})
	if file != "" {
		f, err := os.OpenFile(file, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
		if err != nil {
			return fmt.Errorf("open the log file: %w", err)
		}
		r.logFile = f
		handler = slog.NewMultiHandler(handler, slog.NewJSONHandler(f, &slog.HandlerOptions{Level: slog.LevelDebug}))
	}
	r.Log = slog.New(handler)
	r.Progress.Log = r.Log
	return nil
}

// Close ends the SSH connections, deletes the copies of secrets and closes the log.
func (r *Runner) Close() {
	r.masters.Close()
	r.Credentials.Close()
	if r.logFile != nil {
		r.logFile.Close()
	}
}

// Options returns the options of an operation from the command line. The reporter may be nil. Prompts end
// with the context.
func (r *Runner) Options(ctx context.Context, f Flags, reporter progress.Reporter) provision.Options {
	if r.delegate != nil {
		return r.delegate(ctx, f, reporter)
	}
	d, isDialog := reporter.(*Dialog)
	o := provision.Options{
		SSH: remote.Options{
			Log: r.Log, ConnectTimeout: r.ConnectTimeout, Sudo: r.Credentials.Sudo(ctx), Kept: f.Kept, Masters: &r.masters,
		},
		CAKeys:         r.Credentials.CAKeys(ctx),
		BinaryDir:      f.BinaryDir,
		Concurrency:    f.Concurrency,
		ReadyTimeout:   f.Timeout.Duration,
		LockTimeout:    r.LockTimeout,
		Reason:         cmp.Or(r.Reason, os.Getenv("MUSTER_REASON")),
		Script:         scriptInEnvironment(),
		NewCluster:     f.NewCluster,
		AllowDowngrade: f.Downgrade,
		Unattended:     f.Quiet,
		ByHand:         r.prompt.CanPrompt(),
		EtcdPrefix:     f.EtcdPrefix,
		Review:         r.Risks.review(f),
		Reporter:       r.Progress.WithEvents(reporter),
		Log:            r.Log,
	}
	o.SSH.AwaitBoot = r.AwaitsBoot
	if o.Accept = r.Risks.Accept(f, nil); isDialog {
		o.Accept = r.Risks.Accept(f, d.Ask)
	}
	if dir, err := os.UserCacheDir(); err == nil {
		o.SSH.CacheDir = filepath.Join(dir, "muster")
	}
	if next := o.Reporter; next != nil {
		o.Reporter = progress.Func(func(e provision.Event) {
			r.prompt.Question.RLock() // events are held back while a question is on the terminal
			defer r.prompt.Question.RUnlock()
			if e.Kind == provision.EventStarted {
				r.io.Wait.For(e.Display().Activity)
			}
			progress.WithAdvice(r.io.Advice, next).Report(e)
		})
	}
	if r.prompt.CanAskSecret() {
		o.SSH.Prompt = func(question string) ([]byte, error) { return r.prompt.AskSecret(ctx, question) }
	}
	return o
}

// Certificates opens the certificate directory of a cluster.
func (r *Runner) Certificates(ctx context.Context, cluster *inventory.Cluster) *pki.Store {
	return provision.Certificates(cluster, provision.Options{CAKeys: r.Credentials.CAKeys(ctx)})
}

// OpenBackup opens the backup that a command line names. For a continuous backup it prints which state that is.
func (r *Runner) OpenBackup(ctx context.Context, cluster *inventory.Cluster, flags Flags, source backups.Source) (backups.Opened, error) {
	opened, err := source.Open(ctx, cluster, r.Options(ctx, flags, nil))
	view.PrintLastWrite(r.io.Err, source, opened.State)
	return opened, err
}
