package remote

import (
	"cmp"
	"context"
	"errors"
	"io"
	"strconv"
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
var becomeWithPassword = []string{"sudo", "-k", "-S", "-p", passwordPrompt}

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
		err := h.trySudo(ctx, s.password)
		var refused *CommandError
		if err == nil {
			h.privilege.Become, h.privilege.Problem, h.password = becomeWithPassword, "", s.password
			return nil
		} else if !errors.As(err, &refused) || refused.Err != nil {
			return err
		}
		withoutPrompts := strings.NewReplacer("[sudo: "+passwordPrompt+"] Password:", "", passwordPrompt, "")
		verdict.refusal = "sudo has refused the password: " + strings.Join(strings.Fields(withoutPrompts.Replace(refused.Stderr)), " ")
	}
	h.privilege.Problem = verdict.refusal
	return nil
}

// examineSudoRS finds out whether sudo needs a password, without a failed attempt.
func (h *Host) examineSudoRS(ctx context.Context) error {
	var refused *CommandError
	switch err := h.trySudo(ctx, nil); {
	case err == nil:
		h.privilege.Become, h.privilege.Problem = []string{"sudo", "-n"}, ""
	case !errors.As(err, &refused) || refused.Err != nil:
		return err
	case strings.Contains(refused.Stderr, passwordPrompt):
		h.privilege.Problem = "sudo: a password is required"
	default:
		h.privilege.Problem = cmp.Or(lastLines(refused.Stderr, 1), "cannot become root")
	}
	return nil
}

// trySudo gives sudo the password once, unless it is nil. If sudo asks again it is killed: PAM would count the end of
// the input as another failure.
func (h *Host) trySudo(ctx context.Context, password []byte) error {
	dialog := newSudoDialog(password, h.Limit(sudoLimit))
	defer dialog.end()
	kill := &pieceReader{next: func() ([]byte, error) {
		if dialog.wait() == sudoAsksAgain {
			first, _, _ := strings.Cut(dialog.said(), "\n")
			if pid, err := strconv.Atoi(first); err == nil {
				_, _ = h.Run(ctx, Command{Label: "end sudo", Script: "kill -KILL " + strconv.Itoa(pid), AsLogin: true}) // the end of the input is left
			}
		}
		return nil, io.EOF
	}}
	_, err := h.Run(ctx, Command{
		Label: "try the password of sudo", Script: `sh -c 'echo $$ >&2; exec "$@"' muster "$@" true || exit 1`, Args: becomeWithPassword,
		AsLogin: true, Stdin: io.MultiReader(dialog.answer(), kill), Stderr: dialog,
	})
	if refused, ok := errors.AsType[*CommandError](err); ok {
		_, refused.Stderr, _ = strings.Cut(dialog.said(), "\n")
	}
	return err
}

// launch is how a command is started.
type launch struct {
	line   string
	dialog *sudoDialog // nil unless sudo needs the password
	// opening goes before the input of the command.
	opening io.Reader
}

func (h *Host) launch(c Command) launch {
	if len(h.settings) > 0 && !c.OfUser {
		c.Functions = "unset " + strings.Join(h.settings, " ") + "\n" + c.Functions
	}
	var script string
	if len(c.line(h.privilege.Become)) > longestLine {
		c, script = c.onInput()
	}
	l := launch{opening: strings.NewReader(script)}
	if h.password != nil && !c.AsLogin {
		c.Functions = skipPassword + c.Functions
		l.dialog = newSudoDialog(h.password, h.Limit(sudoLimit))
		l.opening = io.MultiReader(l.dialog.opening(), l.opening)
	}
	l.line = c.line(h.privilege.Become)
	return l
}
