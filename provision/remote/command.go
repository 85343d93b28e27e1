package remote

import (
	"fmt"
	"io"
	"strings"
	"time"
	"unicode/utf8"

	"muster/templates/shellword"
)

// Command is a POSIX shell script to run on a host.
type Command struct {
	// Label says what the script does, for messages: "read the facts".
	Label string
	// Functions are shell functions that the script calls. Text omits them.
	Functions string
	Script    string
	// Args are $1, $2, ... They appear in process lists: never put a secret
	// here, use Stdin.
	Args  []string
	Stdin io.Reader
	// Stdout and Stderr, unless they are nil, get all output of Run as it comes. Their errors are ignored.
	Stdout, Stderr io.Writer
	// AsLogin runs the script as the user logged in rather than as root.
	AsLogin bool
	// OfUser keeps the variables with which the login configures etcd and its client. The programs that
	// muster runs would take them for their own settings.
	OfUser bool
	// feed takes the place of Stdin. It writes to the session itself, which saves two copies of each byte.
	feed func(stdin io.WriteCloser)
}

// Result is the outcome of a command that exited with status 0.
type Result struct {
	Stdout  string
	Stderr  string
	Lost    int64 // bytes of both that were beyond OutputLimit
	Elapsed time.Duration
}

// CommandError is a command that ran and failed, or whose connection was lost.
type CommandError struct {
	Host    string
	Command Command // without Stdin, Stdout and Stderr
	// ExitStatus is -1 when the host did not report one.
	ExitStatus int
	Stdout     string
	Stderr     string
	Lost       int64 // bytes of both that were beyond OutputLimit
	// Err is the cause when it is not the exit status.
	Err error
}

func (e *CommandError) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s: %s: ", e.Host, e.Command.Label)
	if e.Err != nil {
		b.WriteString(e.Err.Error())
	} else {
		fmt.Fprintf(&b, "exit status %d", e.ExitStatus)
	}
	said := e.Output()
	if e.ExitStatus < 0 {
		// A command that was cut off has printed a part of its answer, which is no message and may be a key.
		said = e.Stderr
	}
	if text := lastLines(said, 3); text != "" {
		b.WriteString(": " + strings.ReplaceAll(text, "\n", "; "))
	}
	return b.String()
}

func (e *CommandError) Unwrap() error { return e.Err }

// Output is the standard error of the command, or its standard output if that is empty.
func (e *CommandError) Output() string {
	if text := strings.TrimSpace(e.Stderr); text != "" {
		return text
	}
	return strings.TrimSpace(e.Stdout)
}

func lastLines(text string, n int) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	return strings.Join(lines[max(0, len(lines)-n):], "\n")
}

// Text is the script with its arguments, for a person.
func (c Command) Text() string {
	if len(c.Args) == 0 {
		return c.Script
	}
	return strings.TrimSpace(c.Script) + "\n# with arguments: " + shellword.Script(c.Args...)
}

// begun is the line that a script prints first, on both outputs. What comes
// before it was printed by the startup files of the login shell, or by sudo.
const begun = "muster: output begins here\n"

// prelude comes before every script. The PATH of doas, or secure_path of sudo, may lack directories.
const prelude = "LC_ALL=C PATH=${PATH:+$PATH:}/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin; export LC_ALL PATH\n" +
	"echo 'muster: output begins here'; echo 'muster: output begins here' >&2\n"

// start is the script that runs the real one. It is given in pieces with \n for
// each newline: csh accepts no newline between quotes, and no long words.
const (
	start     = `exec sh -c "$(printf %b "$@")" muster`
	pieceSize = 1000
)

// line is the command line for the login shell. It means the same in POSIX shells, csh,
// tcsh and fish. With exec, the login shell cannot print anything after the script.
func (c Command) line(become []string) string {
	words := []string{"exec"}
	if !c.AsLogin {
		words = append(words, become...)
	}
	words = append(words, "sh", "-c", quoteAny(start), "muster")
	script := prelude + c.body()
	for len(script) > 0 {
		n := min(len(script), pieceSize)
		for n < len(script) && !utf8.RuneStart(script[n]) { // a login shell may check the encoding of a word
			n++
		}
		words = append(words, quoteAny(oneLine(script[:n])))
		script = script[n:]
	}
	return strings.Join(words, " ")
}

// oneLine escapes a text for printf %b.
func oneLine(text string) string { return strings.NewReplacer(`\`, `\\`, "\n", `\n`).Replace(text) }

const (
	// longestLine is below the 9,000 bytes at which Dropbear ends the connection.
	longestLine = 8000
	// readScript runs the script in the first line of its input. The shell reads no further, so the script gets the rest.
	readScript = `IFS= read -r muster_script || exit; exec sh -c "$(printf %b "$muster_script")" muster`
)

// onInput returns a short command that does the same if its input begins with first.
func (c Command) onInput() (short Command, first string) {
	return Command{Script: readScript, AsLogin: c.AsLogin}, oneLine(c.body()) + "\n"
}

// body is the script with its arguments and functions.
func (c Command) body() string {
	if len(c.Args) == 0 {
		return c.Functions + c.Script
	}
	return "set -- " + shellword.Script(c.Args...) + "\n" + c.Functions + c.Script
}

// quoteAny makes one word of a text without newlines for any login shell. csh
// expands an exclamation mark even between quotes, and fish joins two
// backslashes there.
func quoteAny(text string) string {
	return strings.NewReplacer("!", `'\!'`, `\\`, `'\\\\'`).Replace(shellword.Literal(text))
}
