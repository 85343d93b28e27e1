package manual

import (
	"os"
	"strings"
	"testing"
)

// generatedMarker begins the comment between the written part of a page and the generated
// one.
const generatedMarker = "<!-- The rest of this page is generated:"

// CheckGenerated fails the test when the generated part of a page is not want. With update it
// writes the page instead.
func CheckGenerated(t testing.TB, page, want string, update bool) {
	t.Helper()
	content, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	written, generated, found := strings.Cut(string(content), generatedMarker)
	comment, got, closed := strings.Cut(generated, "-->\n")
	if !found || !closed {
		t.Fatalf("%s has no comment that begins with %q", page, generatedMarker)
	}
	want = "\n" + strings.TrimSpace(want) + "\n"
	switch {
	case got == want:
	case update:
		if err := os.WriteFile(page, []byte(written+generatedMarker+comment+"-->\n"+want), 0o644); err != nil {
			t.Fatal(err)
		}
	default:
		t.Errorf("%s is not current, and the command in its comment writes it again", page)
	}
}
