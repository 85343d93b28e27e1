package shellword

import (
	"os/exec"
	"strings"
	"testing"

	"muster/kvserver/test/support/randomtest"
	"muster/provision/test/support/testenv"
)

func TestQuote(t *testing.T) {
	for word, want := range map[string]string{
		"prod.yaml": "prod.yaml", "": "''", "my prod.yaml": "'my prod.yaml'", "it's": `'it'\''s'`, "a\x1b[2J'": `$'a\x1b[2J\''`, "München": "'München'", "\xff": `$'\xff'`,
	} {
		if got := Quote(word); got != want {
			t.Errorf("Quote(%q) = %s, want %s", word, got, want)
		}
	}
}

// TestShellReadsTheSame has bash and sh read random words back.
func TestShellReadsTheSame(t *testing.T) {
	testenv.Need(t, "bash")
	r := randomtest.New(t)
	const special = "$`\"'\\ !*?~#&|;<>(){}[]\n\t%=-a0"
	words := make([]string, 500)
	for i := range words {
		word := make([]byte, r.IntN(12))
		for j := range word {
			word[j] = byte(1 + r.IntN(255))
			if r.IntN(3) > 0 {
				word[j] = special[r.IntN(len(special))]
			}
		}
		words[i] = string(word)
	}
	for shell, line := range map[string]string{"bash": Join(words...), "sh": Script(words...)} {
		out, err := exec.Command(shell, "-c", `printf '%s\0' `+line).Output()
		if err != nil {
			t.Fatal(err)
		}
		for i, got := range strings.Split(strings.TrimSuffix(string(out), "\x00"), "\x00") {
			if got != words[i] {
				t.Errorf("%s reads %q as %q", shell, words[i], got)
			}
		}
	}
}
