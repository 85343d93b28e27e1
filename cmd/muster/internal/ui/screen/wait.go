package screen

import (
	"fmt"
	"io"
	"sync"
	"time"
)

// Patience is how long a terminal stays silent before a Wait shows its activity.
const Patience = 700 * time.Millisecond

// Wait shows what a command waits for while nothing else is written. Its text stands to the right of the
// cursor, so that erasing it never takes away what another program, such as ssh, has written. A nil Wait shows nothing.
type Wait struct {
	mu       sync.Mutex
	terminal io.Writer
	activity string
	// silentSince is the time of the last output, and midLine says that it has not ended its line.
	silentSince    time.Time
	midLine, shown bool
}

// NewWait returns a Wait that writes to a terminal.
func NewWait(terminal io.Writer, activity string) *Wait {
	return &Wait{terminal: terminal, activity: activity, silentSince: time.Now()}
}

// For sets the activity.
func (w *Wait) For(activity string) {
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.activity = activity
}

// Refresh shows the activity if it is due.
func (w *Wait) Refresh(now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	silence := now.Sub(w.silentSince)
	if silence < Patience || w.midLine { // an unfinished line is a question
		return
	}
	// It saves the cursor and turns wrapping off, and then restores both.
	fmt.Fprintf(w.terminal, "\x1b[K\x1b7\x1b[?7l %s ... %.0f s\x1b[?7h\x1b8", w.activity, silence.Seconds())
	w.shown = true
}

// Pass erases the activity, and writes p to a stream on the same terminal.
func (w *Wait) Pass(stream io.Writer, p []byte) (int, error) {
	if w == nil {
		return stream.Write(p)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.erase()
	w.midLine = len(p) > 0 && p[len(p)-1] != '\n'
	return stream.Write(p)
}

// Reset erases the activity, and tells that the cursor is at the start of a line.
func (w *Wait) Reset() {
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.erase()
	w.midLine = false
}

func (w *Wait) erase() {
	if w.shown {
		fmt.Fprint(w.terminal, "\x1b[K")
	}
	w.shown, w.silentSince = false, time.Now()
}
