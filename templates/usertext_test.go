package templates

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"golang.org/x/net/html"

	"muster/kvserver/test/support/randomtest"
)

// unusualText returns printable text in which the characters that mean something to a
// shell, systemd, YAML or HTML are frequent.
func unusualText(r *rand.Rand, letters string) string {
	pieces := []string{"$", "$$", "$(HOME)", "${HOME}", "$HOME", "%", "%%", "%n", "%h", "`id`", "$(id)", `\`, `\n`, `\x41`, `"`, `'`, " ", "  ", ";", "#", ": ", " #", "&amp;", "<b>", "{{.}}", "*", "~", "-", "=", ",", "!", "|", "true"}
	var b strings.Builder
	for range r.IntN(8) {
		if r.IntN(3) == 0 {
			b.WriteByte(letters[r.IntN(len(letters))])
		} else {
			b.WriteString(pieces[r.IntN(len(pieces))])
		}
	}
	return b.String()
}

// TestUserText puts unusual text into every file that has values of an inventory, and
// reads it back as the program that reads the file.
func TestUserText(t *testing.T) {
	r := randomtest.New(t)
	var printable strings.Builder
	for c := byte(' '); c <= '~'; c++ {
		printable.WriteByte(c)
	}
	for range 300 {
		var args []Argument
		var want []string
		for range 1 + r.IntN(5) {
			a := Argument{Flag: "flag", Value: unusualText(r, printable.String()), Joined: true}
			args, want = append(args, a), append(want, "--flag="+a.Value)
		}
		unit := exampleUnit()
		unit.Args = args
		sameWords(t, want, unit.Render, ReadUnit)
		sameWords(t, want, (EtcdPod{Args: args}).Render, ReadPod)
		sameOnPage(t, unusualText(r, "äß€"+printable.String()))
	}
}

func sameWords(t *testing.T, want []string, render func() ([]byte, error), read func(string) ([]string, []Setting, error)) {
	t.Helper()
	text, err := render()
	if err != nil {
		t.Fatal(err)
	}
	got, _, err := read(string(text))
	if err != nil || len(got) == 0 || !slices.Equal(got[1:], want) {
		t.Errorf("wrote %q, read %q, error %v:\n%s", want, got, err, text)
	}
}

func sameOnPage(t *testing.T, value string) {
	t.Helper()
	text, err := StatusPage{Cluster: "prod", Problems: []string{value}}.Render()
	if err != nil {
		t.Fatal(err)
	}
	page, err := html.Parse(strings.NewReader(string(text)))
	if err != nil {
		t.Fatal(err)
	}
	for n := range page.Descendants() {
		if n.Type == html.TextNode && n.Data == value {
			return
		}
	}
	if value != "" {
		t.Errorf("the page does not show %q", value)
	}
}
