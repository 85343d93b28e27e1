package remote

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"sync"
	"time"
)

const (
	passwordPrompt = "muster-sudo-prompt:"
	// passwordEnd comes before the input of a script, which reads up to this line first. So the password
	// reaches no file if sudo has stopped asking for it, and no script runs without its input.
	passwordEnd  = "muster: input begins here"
	skipPassword = "while read -r muster_line || exit; [ \"$muster_line\" != '" + passwordEnd + "' ]; do :; done; unset muster_line\n"
	// sudoLimit ends the input of a sudo that waits for something else than the password.
	sudoLimit = 2 * time.Minute
)

var errSudo = errors.New("sudo did not start the command")

type sudoOutcome int

const (
	sudoEnded sudoOutcome = iota
	sudoStarted
	sudoAsksAgain
)

// sudoDialog follows the standard error of a sudo that reads a password.
type sudoDialog struct {
	password []byte
	limit    time.Duration
	outcome  chan sudoOutcome

	mu      sync.Mutex
	text    []byte // up to the outcome
	decided bool
}

func newSudoDialog(password []byte, limit time.Duration) *sudoDialog {
	return &sudoDialog{password: password, limit: limit, outcome: make(chan sudoOutcome, 2)}
}

func (d *sudoDialog) Write(p []byte) (int, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.decided || len(d.text) > OutputLimit {
		return len(p), nil
	}
	switch d.text = append(d.text, p...); {
	case bytes.Contains(d.text, []byte(begun)):
		d.decided = true
		d.outcome <- sudoStarted
	case bytes.Count(d.text, []byte(passwordPrompt)) > min(len(d.password), 1):
		d.decided = true
		d.outcome <- sudoAsksAgain
	}
	return len(p), nil
}

func (d *sudoDialog) said() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return string(d.text)
}

// end is called once, when the command has ended.
func (d *sudoDialog) end() { d.outcome <- sudoEnded }

func (d *sudoDialog) wait() sudoOutcome {
	select {
	case outcome := <-d.outcome:
		return outcome
	case <-time.After(d.limit):
		return sudoEnded
	}
}

func (d *sudoDialog) answer() io.Reader {
	if d.password == nil {
		return strings.NewReader("")
	}
	return strings.NewReader(string(d.password) + "\n")
}

// opening is what goes before the input of a script. It waits behind the password until the script
// runs: sudo-rs reads ahead, and drops what it has read.
func (d *sudoDialog) opening() io.Reader {
	return io.MultiReader(d.answer(), &pieceReader{next: func() ([]byte, error) {
		if d.wait() != sudoStarted {
			return nil, errSudo
		}
		return []byte(passwordEnd + "\n"), io.EOF
	}})
}
