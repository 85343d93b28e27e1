package openssh

import (
	"bufio"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

// askpassScript passes a question of ssh to this process. Without an answer it ends ssh, which would try an empty password.
const askpassScript = `#!/bin/sh
exec 3<"${0%/*}/answers"
printf '%s:%s\0' "$SSH_ASKPASS_PROMPT" "$1" >"${0%/*}/questions"
[ "$SSH_ASKPASS_PROMPT" != none ] || exit 0
IFS= read -r answer <&3 || { kill $PPID; exit 1; }
printf '%s\n' "$answer"
`

// longestDir leaves room for the name of a socket, and for what ssh appends to it, in 104 bytes.
const longestDir = 75

// Question is what ssh would show on the terminal.
type Question struct {
	Text string
	// Notice needs no answer, such as the request to touch a key.
	Notice bool
}

// Questions is a private directory through which an ssh asks this process instead of the terminal.
type Questions struct {
	// Asked is closed after Close.
	Asked <-chan Question

	dir                string
	questions, answers *os.File
	closed             chan struct{}
	once               sync.Once
}

// NewQuestions creates the directory.
func NewQuestions() (*Questions, error) {
	dir, err := askpassDir()
	if err != nil {
		return nil, err
	}
	asked := make(chan Question)
	q := &Questions{Asked: asked, dir: dir, closed: make(chan struct{})}
	q.questions, err = namedPipe(filepath.Join(dir, "questions"))
	if err == nil {
		q.answers, err = namedPipe(filepath.Join(dir, "answers"))
	}
	if err != nil {
		q.Close()
		return nil, err
	}
	go q.read(asked)
	return q, nil
}

// askpassDir takes the first place that allows programs and has a short path.
func askpassDir() (string, error) {
	for _, parent := range []string{os.TempDir(), os.Getenv("XDG_RUNTIME_DIR"), "/tmp", os.Getenv("HOME")} {
		if !filepath.IsAbs(parent) || strings.ContainsAny(parent, expanded) {
			continue
		}
		dir, err := os.MkdirTemp(parent, "muster-ssh-")
		if err != nil {
			continue
		}
		script := filepath.Join(dir, "askpass")
		if len(dir) <= longestDir && os.WriteFile(script, []byte(askpassScript), 0o700) == nil && unix.Access(script, unix.X_OK) == nil {
			return dir, nil
		}
		_ = os.RemoveAll(dir)
	}
	return "", noDirError{}
}

type noDirError struct{}

func (noDirError) Error() string { return "there is no temporary directory for ssh" }

// Hint says how to fix it.
func (noDirError) Hint() string { return "set TMPDIR to a short path that is not mounted with noexec" }

func namedPipe(path string) (*os.File, error) {
	if err := unix.Mkfifo(path, 0o600); err != nil {
		return nil, &os.PathError{Op: "mkfifo", Path: path, Err: err}
	}
	return os.OpenFile(path, os.O_RDWR, 0)
}

func (q *Questions) read(asked chan<- Question) {
	defer close(asked)
	for r := bufio.NewReader(q.questions); ; {
		record, err := r.ReadString(0)
		kind, text, whole := strings.Cut(strings.TrimSuffix(record, "\x00"), ":")
		if err != nil || !whole {
			return
		}
		select {
		case asked <- Question{Text: strings.TrimRight(text, ": \r\n"), Notice: kind == "none"}:
		case <-q.closed:
			return
		}
	}
}

// Environ returns the environment for ssh.
func (q *Questions) Environ() []string {
	return append(os.Environ(), "SSH_ASKPASS="+filepath.Join(q.dir, "askpass"), "SSH_ASKPASS_REQUIRE=force", "SSH_ASKPASS_PROMPT=")
}

// Answer answers the last question, and clears the secret.
func (q *Questions) Answer(secret []byte) {
	_, _ = q.answers.Write(secret) // fails only after Close
	_, _ = q.answers.WriteString("\n")
	clear(secret)
}

// Close removes the directory, and ends an ssh that waits for an answer.
func (q *Questions) Close() {
	q.once.Do(func() {
		close(q.closed)
		_ = os.RemoveAll(q.dir)
		_, _ = q.questions.Write([]byte{0}) // on macOS, Close does not interrupt the read of a named pipe
		q.questions.Close()
		q.answers.Close()
	})
}
