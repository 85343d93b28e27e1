package terminal

import (
	"context"
	"os"
	"time"

	"golang.org/x/term"

	"muster/cmd/muster/internal/ui/screen"
)

// Refresh is the time between two updates of a live display.
const Refresh = 100 * time.Millisecond

// CanShowWaits reports whether both output streams are a terminal that can erase a line.
func (s *Streams) CanShowWaits() bool {
	canErase := os.Getenv("TERM") != "" && os.Getenv("TERM") != "dumb"
	return canErase && s.Live() && IsTerminal(s.Out)
}

// ShowWaits lets the terminal show what the command waits for, until Close.
func (s *Streams) ShowWaits(ctx context.Context) {
	terminal, isFile := Raw(s.Err).(*os.File)
	if !isFile {
		return
	}
	usual, err := term.GetState(int(terminal.Fd()))
	if err != nil {
		return
	}
	s.Wait = screen.NewWait(terminal, "reading the cluster")
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan struct{})
	s.stopWaits = func() {
		cancel()
		<-ended
		s.Wait.Reset()
	}
	go func() {
		defer close(ended)
		for ticks := time.Tick(Refresh); ctx.Err() == nil; {
			select {
			case <-ctx.Done():
			case now := <-ticks:
				// The state differs while a program asks for a password.
				if state, err := term.GetState(int(terminal.Fd())); err == nil && *state == *usual && s.Screen.TryLock() {
					s.Wait.Refresh(now)
					s.Screen.Unlock()
				}
			}
		}
	}()
}

// Close ends what ShowWaits has started.
func (s *Streams) Close() {
	if s.stopWaits != nil {
		s.stopWaits()
	}
}
