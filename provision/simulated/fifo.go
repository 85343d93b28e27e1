package simulated

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// mkfifoTool is mkfifo [-m MODE] NAME.
func mkfifoTool(c *call) error {
	f := c.flags()
	modeText := f.StringP("mode", "m", "0644", "")
	if err := c.parse(f); err != nil {
		return err
	}
	if f.NArg() != 1 {
		return c.fail(exitUsage, "simulated host: only one name is supported")
	}
	mode, err := parseMode(*modeText)
	if err != nil {
		return err
	}
	p, err := c.files.entry(c.path(f.Arg(0)))
	if err != nil {
		return err
	}
	if err := c.files.check("mkfifo", filepath.Dir(p), mayWrite); err != nil {
		return err
	}
	if err := syscall.Mkfifo(p, uint32(mode.Perm())); err != nil {
		return &fs.PathError{Op: "mkfifo", Path: p, Err: err}
	}
	return c.files.take(p)
}

// interruptOpen ends the wait for the other end of a named pipe when the context ends, until the returned function is called.
func (s *userShell) interruptOpen(ctx context.Context, name string) func() {
	opened := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		p, err := s.files.real(name)
		if info, statErr := os.Stat(p); err != nil || statErr != nil || info.Mode()&fs.ModeNamedPipe == 0 {
			return
		}
		if bothEnds, err := os.OpenFile(p, os.O_RDWR, 0); err == nil {
			<-opened
			_ = bothEnds.Close() // nothing was written through it
		}
	})
	return func() {
		stop()
		close(opened)
	}
}
