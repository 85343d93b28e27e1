// Package terminal has the standard streams of a command. They escape what hosts have written, and fit it to a terminal.
package terminal

import (
	"io"
	"os"
	"sync"

	"muster/cmd/muster/internal/ui/output"
	"muster/cmd/muster/internal/ui/paste"
	"muster/cmd/muster/internal/ui/screen"
)

// Streams are the standard streams of a command, with the flags that decide about the form of its output.
type Streams struct {
	In       io.Reader
	Out, Err io.Writer
	// Print prints all results. OpenPrinter sets it.
	Print output.Printer
	// Format is the value of --output, except that "wide" is text with Wide set.
	Format        string
	Wide, NoColor bool
	// Advice completes the commands in messages. It is set when the inventory is loaded.
	Advice paste.Completer
	// Screen is locked during a prompt and during each write of the live display.
	Screen sync.Mutex
	// Wait is nil unless the terminal shows what the command waits for.
	Wait      *screen.Wait
	stopWaits func()
}

// New returns the streams of a command whose flags are not read yet.
func New(in io.Reader, out, errOut io.Writer) *Streams {
	s := &Streams{In: in, Out: textWriter{out: out}}
	s.Err = s.fit(errOut)
	return s
}

// Redirected returns streams of the same format that write to out and errOut, for one of several clusters.
func (s *Streams) Redirected(out, errOut io.Writer, advice paste.Completer) *Streams {
	return &Streams{
		In: s.In, Out: out, Err: errOut, Format: s.Format, Wide: s.Wide, Advice: advice,
		Print: output.Printer{Format: s.Format, Out: out, Err: errOut, Edit: advice.Complete},
	}
}

// FitLines wraps the messages on a terminal. It also wraps the standard output, if that is text and no data.
func (s *Streams) FitLines(isData bool) {
	s.Err, s.Out = s.fit(s.Err), textWriter{out: Raw(s.Out), wait: s.Wait}
	if s.Format == output.Plain && !isData {
		s.Out = s.fit(s.Out)
	}
}

// fit returns a stream for messages, which are wrapped on a terminal.
func (s *Streams) fit(stream io.Writer) textWriter {
	return textWriter{out: Raw(stream), wait: s.Wait, commandLength: func(text string) int { return s.Advice.Length(text) }}
}

// Wrap breaks the lines of a text as Err does.
func (s *Streams) Wrap(text string) string { return s.fit(s.Err).wrap(text) }

// OpenPrinter sets Print. With advice, the commands of muster in the results get the flags of this run.
func (s *Streams) OpenPrinter(advice bool) {
	s.Print = output.Printer{Format: s.Format, Out: s.Out, Err: s.LockedErr()}
	if advice {
		s.Print.Edit = func(text string) string { return s.Advice.Complete(text) }
	}
}

// LockedErr returns Err as a writer that is safe for concurrent use, and does not disturb a prompt.
func (s *Streams) LockedErr() io.Writer { return &lockedWriter{mu: &s.Screen, out: s.Err} }

// RawErr is LockedErr for a display that writes its own escape sequences.
func (s *Streams) RawErr() io.Writer {
	return &lockedWriter{mu: &s.Screen, out: Raw(s.Err), wait: s.Wait}
}

// Brief reports whether a stream gets the short forms of results. Scripts always get the complete ones.
func (s *Streams) Brief(stream io.Writer) bool {
	return IsTerminal(stream) && s.Format == output.Plain && !s.Wide
}

// Live reports whether progress is shown as a live display.
func (s *Streams) Live() bool { return s.Format != output.JSON && IsTerminal(s.Err) }

// ColorsOn reports whether to color a stream. It follows the convention of no-color.org.
func (s *Streams) ColorsOn(stream io.Writer) bool {
	return IsTerminal(stream) && !s.NoColor && os.Getenv("NO_COLOR") == ""
}

// lockedWriter locks the screen for each write.
type lockedWriter struct {
	mu  *sync.Mutex
	out io.Writer
	// wait is set if out is the terminal itself.
	wait *screen.Wait
}

func (w *lockedWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.wait.Pass(w.out, p)
}
