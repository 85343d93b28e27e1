package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/pflag"
	"github.com/xhit/go-str2duration/v2"
	"golang.org/x/term"

	"muster/cmd/muster/internal/ui/paste"
	"muster/cmd/muster/internal/usage"
	"muster/provision"
	"muster/provision/hint"
	"muster/provision/inventory"
	"muster/provision/plan"
	"muster/provision/remote"
	"muster/templates/shellword"
)

// operationFlags are the flags of the commands that work on hosts.
type operationFlags struct {
	harmFlags
	binaryDir   string
	concurrency int
	timeout     readyTimeout
	yes         bool
	newCluster  bool
	downgrade   bool
	etcdPrefix  string
	quick       bool
	quiet       bool
	newKube     bool
	problemsOK  bool
	approved    string // the fingerprint of a plan
	kept        *remote.Kept
}

// asks reports whether to ask for confirmation.
func (f operationFlags) asks() bool { return !f.agreed() && f.approved == "" }

// planFlags returns the flags of plan that apply needs to make the same plan, and those that accept its risks.
func (f operationFlags) planFlags(p *plan.Plan) (text string) {
	if f.binaryDir != "" {
		text += " " + shellword.Join("--binary-dir", f.binaryDir)
	}
	if f.newCluster {
		text += " --new-cluster"
	}
	if f.downgrade {
		text += " --allow-downgrade"
	}
	if flags := acceptingFlags(p.Risks, ""); flags != "" {
		text += " " + flags
	}
	return text
}

// check rejects invalid numbers instead of silently replacing them.
func (f operationFlags) check() error {
	if f.concurrency < 1 {
		return usage.Error(fmt.Errorf("invalid --concurrency %d", f.concurrency), "use a number of hosts, 1 or more")
	}
	if f.timeout.given && f.timeout.Duration <= 0 {
		return usage.Error(fmt.Errorf("invalid --timeout %v", f.timeout.Duration), "use a positive duration, for example 90s or 5m")
	}
	return nil
}

// readyTimeout is the flag --timeout. Its default depends on what starts the
// members: systemd or the kubelet.
type readyTimeout struct {
	time.Duration
	given bool
}

func (p *readyTimeout) addTo(set *pflag.FlagSet) {
	set.Var(p, "timeout", fmt.Sprintf("how long to wait for members that show no progress (default %v, %v for static pods)", provision.DefaultReadyTimeout, provision.StackedReadyTimeout))
}

// Set implements pflag.Value, as Type does.
func (p *readyTimeout) Set(text string) (err error) {
	p.given = true
	p.Duration, err = str2duration.ParseDuration(text)
	return err
}

func (*readyTimeout) Type() string { return "duration" }

// String is empty without the flag: the usage text names the defaults.
func (p *readyTimeout) String() string {
	if !p.given {
		return ""
	}
	return p.Duration.String()
}

// options returns the options of an operation from the command line. Prompts end
// with the context.
func (a *app) options(ctx context.Context, f operationFlags, r reporter) provision.Options {
	if a.partOf != nil {
		return a.partOf.optionsWith(ctx, f, r, a.cluster)
	}
	d, isDialog := r.(*dialog)
	o := provision.Options{
		SSH:            remote.Options{Log: a.log, ConnectTimeout: a.connectTimeout, Sudo: a.sudoPassword(ctx), Kept: f.kept, Masters: &a.masters},
		CAKeys:         a.caKeys(ctx),
		BinaryDir:      f.binaryDir,
		Concurrency:    f.concurrency,
		ReadyTimeout:   f.timeout.Duration,
		NewCluster:     f.newCluster,
		AllowDowngrade: f.downgrade,
		NewKubernetes:  f.newKube,
		Quick:          f.quick,
		Unattended:     f.quiet,
		ByHand:         a.canPrompt(),
		EtcdPrefix:     f.etcdPrefix,
		Review:         a.risks.review(f),
		Reporter:       a.reporter(r),
		Log:            a.log,
	}
	o.SSH.AwaitBoot = a.awaitsBoot
	if o.Accept = a.accept(f, nil); isDialog {
		o.Accept = a.accept(f, d.ask)
	}
	if dir, err := os.UserCacheDir(); err == nil {
		o.SSH.CacheDir = filepath.Join(dir, "muster")
	}
	if next := o.Reporter; next != nil {
		o.Reporter = reporterFunc(func(e provision.Event) {
			a.question.RLock() // events are held back while a question is on the terminal
			defer a.question.RUnlock()
			if e.Kind == provision.EventStarted {
				a.wait.For(e.Display().Activity)
			}
			adviceReporter{a.advice, next}.Report(e)
		})
	}
	if a.canAskSecret() {
		o.SSH.Prompt = func(question string) ([]byte, error) { return a.askSecret(ctx, question) }
	}
	return o
}

// askSecret prompts on the terminal without echo. It pauses the live display and
// leaves the cursor where it was. When the context ends first, it restores the
// terminal.
func (a *app) askSecret(ctx context.Context, question string) ([]byte, error) {
	a.question.Lock()
	defer a.question.Unlock()
	a.screen.Lock()
	defer a.screen.Unlock()
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	a.wait.Reset()
	defer a.wait.Reset()
	tty, err := os.OpenFile("/dev/tty", os.O_RDWR, 0)
	if err != nil {
		return nil, fmt.Errorf("open the terminal: %w", err)
	}
	defer tty.Close()
	fd := int(tty.Fd())
	before, err := term.GetState(fd)
	if err != nil {
		return nil, fmt.Errorf("read the terminal state: %w", err)
	}
	question = shown(question) + ": " // a server may have written it
	fmt.Fprint(tty, question)
	secret, err := answer(ctx, func() ([]byte, error) { return term.ReadPassword(fd) })
	if ctx.Err() != nil {
		err = errors.Join(err, term.Restore(fd, before))
	}
	columns, _ := terminalSize(tty)
	fmt.Fprint(tty, "\r\x1b[K", strings.Repeat("\x1b[A\x1b[K", screenLines(question, columns)-1))
	return secret, err
}

// screenLines counts the lines of a text on a terminal, whose width is 0 if it is unknown.
func screenLines(text string, columns int) (lines int) {
	for line := range strings.SplitSeq(text, "\n") {
		lines++
		if columns > 0 {
			lines += max(0, utf8.RuneCountInString(line)-1) / columns
		}
	}
	return lines
}

// askYes asks a question. Every answer other than y or yes is a no.
func (a *app) askYes(ctx context.Context, question string) (bool, error) {
	text, err := a.readLine(ctx, question)
	return strings.EqualFold(text, "y") || strings.EqualFold(text, "yes"), err
}

// answer returns what ask returns, or an error when the context ends first. A
// read from the terminal cannot be interrupted, so its goroutine keeps waiting.
func answer[T any](ctx context.Context, ask func() (T, error)) (T, error) {
	type reply struct {
		value T
		err   error
	}
	replies := make(chan reply, 1)
	go func() {
		value, err := ask()
		replies <- reply{value, err}
	}()
	select {
	case r := <-replies:
		return r.value, r.err
	case <-ctx.Done():
		var none T
		return none, context.Cause(ctx)
	}
}

func hostNames(cluster *inventory.Cluster) []string {
	names := make([]string, len(cluster.Hosts))
	for i, h := range cluster.Hosts {
		names[i] = h.Name
	}
	return names
}

// explain prints the details of a failure as text, and returns the error, which is printed after
// them. In JSON the details are a part of the error.
func (a *app) explain(err error) error {
	if f, ok := errors.AsType[*provision.Failure](err); ok {
		_ = a.print.Notice(nil, func(w io.Writer) { fmt.Fprint(w, detailsText(f)) })
	}
	return err
}

// readLine asks a question on standard error and reads the answer from standard input.
func (a *app) readLine(ctx context.Context, question string) (string, error) {
	fmt.Fprint(a.err, question)
	defer a.wait.Reset() // the answer has ended the line
	defer func(asked time.Time) { a.answers = append(a.answers, answerTime{asked, time.Now()}) }(time.Now())
	text, err := answer(ctx, func() (string, error) { return bufio.NewReader(a.in).ReadString('\n') })
	if err != nil {
		fmt.Fprintln(a.err)
		return "", fmt.Errorf("read the answer: %w", err)
	}
	return strings.TrimSpace(text), nil
}

type answerTime struct{ asked, answered time.Time }

// worked is the time of an operation that has just ended, without that at its questions.
func (a *app) worked(elapsed time.Duration) time.Duration {
	begun := time.Now().Add(-elapsed)
	for _, t := range a.answers {
		if t.answered.After(begun) { // an earlier question, as between the phases of rotate-ca, is not in elapsed
			elapsed -= t.answered.Sub(t.asked)
		}
	}
	return max(elapsed, 0).Round(10 * time.Millisecond)
}

// errorLine is the last line of the JSON output of an operation that failed.
type errorLine struct {
	Time    time.Time `json:"time"`
	Kind    string    `json:"kind"`
	Cluster string    `json:"cluster,omitempty"` // when there are several
	Error   string    `json:"error"`
	Hint    string    `json:"hint"`
	Details string    `json:"details"`
	// Code names the kind of a refusal.
	Code string `json:"code,omitempty"`
	// Risks are all that the command has, if it has refused them together.
	Risks []plan.Risk `json:"risks,omitempty"`
	// Problems are those of an inventory.
	Problems inventory.Problems `json:"problems,omitempty"`
	// Findings are the problems that were found before any change.
	Findings []provision.Finding `json:"findings,omitempty"`
}

func newErrorLine(advice paste.Completer, cluster string, err error) errorLine {
	line := errorLine{Time: time.Now(), Kind: "error", Cluster: cluster, Risks: risksOf(err)}
	line.Error, line.Hint = hintsIn(advice, err.Error()), advice.Complete(hint.Of(err))
	if f, ok := errors.AsType[*provision.Failure](err); ok {
		line.Details = f.Details()
	}
	var refusal interface{ RefusalCode() string }
	if errors.As(err, &refusal) {
		line.Code = refusal.RefusalCode()
	}
	if refused := new(provision.PreflightError); errors.As(err, &refused) {
		for _, p := range refused.Problems {
			line.Findings = append(line.Findings, provision.Finding{Where: p.Host, Code: p.Code, What: p.Text, Remedy: advice.Complete(p.Hint)})
		}
	}
	if errors.As(err, &line.Problems) {
		line.Error = "the inventory is invalid: " + line.Problems.Count()
	}
	return line
}
