package remote

import (
	"bytes"
	"context"
	"errors"
	"io"
	"strings"
	"sync"
)

// Sudo has the password for hosts on which sudo needs one. Dialers can share it.
type Sudo struct {
	// Ask is called at most once, with the login that needs the password first. An empty answer means none.
	Ask func(login string) ([]byte, error)

	asking   sync.Once
	password []byte
	err      error
	// verdicts has a *sudoVerdict for each login. An account can be locked after a few wrong passwords.
	verdicts sync.Map
}

type sudoVerdict struct {
	sync.Mutex
	refusal string
}

// becomeWithPassword always reads the password, whatever sudo remembers.
var becomeWithPassword = []string{"sudo", "-k", "-S", "-p", "''"}

// passwordEnd follows the password on the input of a script, which reads up to this line first. So the password
// reaches no file if sudo has stopped asking for it.
const (
	passwordEnd  = "muster: input begins here"
	skipPassword = "while read -r muster_line && [ \"$muster_line\" != '" + passwordEnd + "' ]; do :; done; unset muster_line\n"
)

func needsPassword(p Privilege) bool {
	return strings.HasPrefix(p.Problem, "sudo") && (strings.Contains(p.Problem, "password is required") || strings.Contains(p.Problem, "authentication is required"))
}

// try gives a host the password if its sudo accepts it. Otherwise the problem of its privilege says why not.
func (s *Sudo) try(ctx context.Context, h *Host, login string) error {
	s.asking.Do(func() { s.password, s.err = s.Ask(login) })
	if s.err != nil || len(s.password) == 0 {
		return s.err
	}
	stored, _ := s.verdicts.LoadOrStore(login, &sudoVerdict{})
	verdict := stored.(*sudoVerdict)
	verdict.Lock()
	defer verdict.Unlock()
	if verdict.refusal == "" {
		// The end of the input keeps sudo from a second attempt.
		_, err := h.Run(ctx, Command{Label: "try the password of sudo", Script: strings.Join(becomeWithPassword, " ") + " true", AsLogin: true, Stdin: strings.NewReader(string(s.password) + "\n")})
		var refused *CommandError
		if err == nil {
			h.privilege.Become, h.privilege.Problem, h.password = becomeWithPassword, "", s.password
			return nil
		} else if !errors.As(err, &refused) || refused.Err != nil {
			return err
		}
		verdict.refusal = "sudo has refused the password: " + strings.Join(strings.Fields(refused.Output()), " ")
	}
	h.privilege.Problem = verdict.refusal
	return nil
}

// elevate returns the command line, and what goes before the input of the command; nil for nothing.
func (h *Host) elevate(c Command) (line string, first io.Reader) {
	if h.password == nil || c.AsLogin {
		return c.line(h.privilege.Become), nil
	}
	c.Functions = skipPassword + c.Functions
	return c.line(h.privilege.Become), bytes.NewReader([]byte(string(h.password) + "\n" + passwordEnd + "\n"))
}
