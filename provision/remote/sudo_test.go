package remote

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// sudoWithPassword notes each attempt. Like sudo-rs, it reads ahead and takes the end of the input for an attempt.
// With the file "free" it stops asking.
const sudoWithPassword = `#!/bin/sh
here=${0%/*}
echo "$*" >>"$here/arguments"
case $1 in
--version) echo "$NAME 0.2.5"; exit ;;
-n) [ "$NAME" = sudo ] || echo unasked >>"$here/attempts"; echo 'sudo: a password is required' >&2; exit 1 ;;
esac
prompt=$4
shift 4
[ ! -e "$here/free" ] || exec "$@"
for attempt in 1 2 3; do
	printf %s "$prompt" >&2
	IFS= read -r given
	dd bs=8192 count=1 iflag=nonblock if=/dev/stdin >/dev/null 2>&1
	[ "$given" != 'top secret' ] || exec "$@"
	echo wrong >>"$here/attempts"
done
echo 'sudo: 1 incorrect password attempt' >&2
exit 1
`

func TestSudoPassword(t *testing.T) {
	for _, name := range []string{"sudo", "sudo-rs"} {
		t.Run(name, func(t *testing.T) { testSudoPassword(t, name) })
	}
}

func testSudoPassword(t *testing.T, name string) {
	w := newWorkstation(t)
	s, target := pinned(t, w)
	s.program("id", "#!/bin/sh\n[ \"$1\" = -u ] && echo 1000 || echo alice\n")
	s.program("sudo", strings.ReplaceAll(sudoWithPassword, "$NAME", name))
	read := func(name string) string {
		text, _ := os.ReadFile(filepath.Join(s.path, name))
		return string(text)
	}
	dialTwice := func(password string) (h *Host) {
		asked := 0
		sudo := &Sudo{Ask: func(string) ([]byte, error) { asked++; return []byte(password), nil }}
		for range 2 {
			d := w.dialer()
			d.opts.Sudo = sudo
			var err error
			if h, err = d.Dial(testContext(t), target); err != nil || asked != 1 {
				t.Fatalf("asked %d times: %v", asked, err)
			}
			opened := h
			t.Cleanup(func() { _ = opened.Close() })
		}
		return h
	}
	if p := dialTwice("wrong").Privilege(); !strings.Contains(p.Problem, "refused the password") || read("attempts") != "wrong\n" {
		t.Errorf("a wrong password gives %+v after the attempts %q", p, read("attempts"))
	}
	h := dialTwice("top secret")
	for _, state := range []string{"asking", "free"} {
		s.program(state, "")
		if result, err := h.Run(testContext(t), Command{Script: "cat", Stdin: strings.NewReader("data")}); err != nil || result.Stdout != "data" {
			t.Errorf("%s: the script has read %q, %v", state, result.Stdout, err)
		}
		long := ": " + strings.Repeat("x", longestLine) + "\n"
		if result, err := h.Run(testContext(t), Command{Script: long + "cat", Stdin: strings.NewReader("data")}); result.Stdout != "data" {
			t.Errorf("%s: a long script has read %q, %v", state, result.Stdout, err)
		}
		p, err := h.Start(Command{Script: "head -n 1"})
		if err != nil {
			t.Fatal(err)
		}
		_, _ = io.WriteString(p.Stdin, "line\n")
		if got, _ := io.ReadAll(p.Stdout); string(got) != "line\n" {
			t.Errorf("%s: the process has read %q", state, got)
		}
		_ = p.Close()
	}
	if strings.Contains(read("arguments"), "secret") {
		t.Error("the password is in the arguments of sudo")
	}
}
