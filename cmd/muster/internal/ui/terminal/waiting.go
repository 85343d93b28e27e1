package main

import (
	"context"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"muster/cmd/muster/internal/ui/screen"
)

// showWaits lets the terminal show what the command waits for, until close.
func (a *app) showWaits(cmd *cobra.Command) {
	// These commands wait for a person or for new output, or leave the terminal to another program.
	repeats := cmd.Flags().Changed("watch") || cmd.Flags().Changed("every")
	endless := repeats || slices.Contains([]string{"ctl", "demo", "logs", "practice"}, cmd.Name())
	terminal, isFile := raw(a.err).(*os.File)
	canErase := os.Getenv("TERM") != "" && os.Getenv("TERM") != "dumb"
	if endless || !isFile || !canErase || !a.live() || !isTerminal(a.out) || !a.canAskSecret() {
		return
	}
	usual, err := term.GetState(int(terminal.Fd()))
	if err != nil {
		return
	}
	a.wait = screen.NewWait(terminal, "reading the cluster")
	ctx, cancel := context.WithCancel(cmd.Context())
	ended := make(chan struct{})
	a.stopWaits = func() {
		cancel()
		<-ended
		a.wait.Reset()
	}
	go func() {
		defer close(ended)
		for ticks := time.Tick(liveUpdate); ctx.Err() == nil; {
			select {
			case <-ctx.Done():
			case now := <-ticks:
				// The state differs while a program asks for a password.
				if state, err := term.GetState(int(terminal.Fd())); err == nil && *state == *usual && a.screen.TryLock() {
					a.wait.Refresh(now)
					a.screen.Unlock()
				}
			}
		}
	}()
}
