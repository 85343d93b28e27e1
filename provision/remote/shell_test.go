package remote

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"

	"muster/kvserver/test/support/randomtest"
	"muster/provision/test/support/testenv"
	"muster/templates/shellword"
)

// Scripts, arguments and files arrive unchanged whatever the login shell is and
// whatever its startup files print.
func TestLoginShells(t *testing.T) {
	testenv.Slow(t)
	random := randomtest.New(t)
	for _, shell := range []string{"sh", "bash", "tcsh", "bsd-csh", "fish"} {
		t.Run(shell, func(t *testing.T) {
			testenv.Need(t, shell)
			w := newWorkstation(t)
			s, target := pinned(t, w)
			s.shell, s.greeting = shell, "Welcome to node1\nlast login: never"
			h := dialed(t, w, target)
			if p := h.Privilege(); strings.Contains(p.User+p.Problem, "Welcome") {
				t.Errorf("%+v", p)
			}
			args := []string{"", "it's", `\`, `\\`, `\n`, "!!", "-n", "$HOME `id` $(id)", "~", "{a,b}", "^a^b", "x\ny", "größe"}
			for range 10 {
				args = append(args, randomText(random, 1+random.IntN(3000)))
			}
			// Few arguments are in the command line, which the login shell reads. All of them together need the input.
			for _, arg := range args {
				c := Command{Script: `printf %s "$1"`, Args: []string{arg}, AsLogin: true}
				if result, err := h.Run(testContext(t), c); err != nil || result.Stdout != arg {
					t.Errorf("stdout %q, %v, want %q", result.Stdout, err, arg)
				}
			}
			want := strings.Join(args, "\x01") + "\x01"
			c := Command{Label: "test", Script: `printf '%s\001' "$@"; printf 'done\n' >&2`, Args: args, AsLogin: true}
			result, err := h.Run(testContext(t), c)
			if err != nil {
				t.Fatal(err)
			}
			if result.Stdout != want || result.Stderr != "done\n" {
				t.Errorf("stdout %q, want %q; stderr %q", result.Stdout, want, result.Stderr)
			}

			p, err := h.Start(c)
			if err != nil {
				t.Fatal(err)
			}
			if got, err := io.ReadAll(p.Stdout); err != nil || string(got) != want {
				t.Errorf("started: %q, %v, want %q", got, err, want)
			}
			if err := p.Close(); err != nil {
				t.Error(err)
			}

			name, group := owner(t)
			f := File{Path: filepath.Join(t.TempDir(), "musterd"), Mode: 0o755, Owner: name, Group: group}
			content := bytes.Repeat([]byte("program"), 300_000)
			if err := h.Upload(testContext(t), f, NewPayload(content), nil); err != nil {
				t.Fatal(err)
			}
			checkFile(t, f.Path, content, 0o755)
		})
	}
}

// randomText has the characters that shells treat specially.
func randomText(r *rand.Rand, length int) string {
	const special = "'\"\\!$`~^*?[]{}()<>|&;#%=@ \n\tabc012n-é€"
	runes := []rune(special)
	var b strings.Builder
	for range length {
		b.WriteRune(runes[r.IntN(len(runes))])
	}
	return b.String()
}

func TestLoginShellThatRunsNothing(t *testing.T) {
	for _, shell := range []string{"true", "false"} {
		w := newWorkstation(t)
		s, target := pinned(t, w)
		s.shell, s.greeting = shell, "This account is currently not available.\n"
		_, err := w.dialer().Dial(testContext(t), target)
		if !errors.Is(err, errLoginShell) || !strings.Contains(err.Error(), "not available") {
			t.Errorf("%s: error %v", shell, err)
		}
	}
}

func TestStartupFileThatPrintsWithoutEnd(t *testing.T) {
	var o output
	for range 3 * OutputLimit / 1024 {
		_, _ = o.Write(make([]byte, 1024))
	}
	if o.b.Len() > OutputLimit+1024 {
		t.Errorf("%d bytes are kept", o.b.Len())
	}
	_, _ = o.Write([]byte(begun[:5]))
	_, _ = o.Write([]byte(begun[5:] + "answer"))
	if o.String() != "answer" {
		t.Errorf("output %.100q", o.String())
	}
}

func TestSudoProblems(t *testing.T) {
	for said, want := range map[string]string{
		"sudo: sorry, you must have a tty to run sudo":                          `requiretty is set in /etc/sudoers; add "Defaults:alice !requiretty" with visudo`,
		"We trust you have received the lecture.\nsudo: a password is required": "sudo: a password is required",
	} {
		w := newWorkstation(t)
		s, target := pinned(t, w)
		for name, text := range map[string]string{
			"id":   "#!/bin/sh\ncase $1 in -un) echo alice;; *) echo 1000;; esac\n",
			"sudo": "#!/bin/sh\nprintf '%s\\n' " + shellword.Script(said) + " >&2\nexit 1\n",
			"doas": "#!/bin/sh\nexit 1\n",
		} {
			s.program(name, text)
		}
		if p := dialed(t, w, target).Privilege(); p.Problem != want {
			t.Errorf("problem %q, want %q", p.Problem, want)
		}
	}
}
