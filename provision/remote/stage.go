package remote

import (
	"bufio"
	"cmp"
	"context"
	_ "embed"
	"errors"
	"path"
	"strings"
	"sync"
)

// stage is a directory of the login user for uploads. The first upload creates it. A
// process on the host holds its lock, so that other runs of muster do not remove it.
type stage struct {
	once   sync.Once
	dir    string
	holder *Process
	err    error
	// sums has the SHA-256 of each complete file in it, by path.
	sums sync.Map
}

// stageScript removes the directories of interrupted runs, creates one that only the
// login user can write to, prints its path and holds it until standard input ends.
// Another run can remove a new directory before it is locked; then there is another
// attempt.
//
//go:embed scripts/stage.sh
var stageScript string

func (s *stage) make(ctx context.Context, h *Host) (string, error) {
	s.once.Do(func() {
		c := Command{Label: "create the upload directory", Script: stageScript, AsLogin: true}
		if s.holder, s.err = h.Start(c); s.err != nil {
			return
		}
		ctx, cancel := context.WithTimeoutCause(ctx, h.Limit(h.stallLimit), errStalled)
		defer cancel()
		var line string
		read := make(chan error, 1)
		go func() { // sshd keeps the session of a process that waits for a disk
			text, err := bufio.NewReader(s.holder.Stdout).ReadString('\n')
			line = strings.TrimSpace(text)
			read <- err
		}()
		select {
		case <-ctx.Done():
			s.err = h.commandError(ctx, c, ctx.Err(), "", "")
		case err := <-read:
			if s.dir = line; err != nil || !path.IsAbs(line) {
				s.err = h.commandError(ctx, c, cmp.Or(err, errNoDirectory), line, "")
			}
		}
	})
	return s.dir, s.err
}

var errNoDirectory = errors.New("neither /var/tmp nor the home directory can be used")

func (s *stage) remove(h *Host) {
	if s.holder == nil {
		return
	}
	if err := s.holder.Close(); err != nil {
		h.log.Debug("upload directory not removed", "directory", s.dir, "error", err)
	}
}
