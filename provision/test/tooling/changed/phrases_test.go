package main

import (
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"
)

func TestRemovedStrings(t *testing.T) {
	const old = `package a // a comment that goes
var a, b, c = "%d members are down; one more failure stops it", "the disk is full", "stopping members"`
	files := fstest.MapFS{}
	for name, text := range map[string]string{
		"a/a.go":             `package a; var a = "%d members are down; the next failure stops it"`,
		"b/b.go":             `package b; var moved = "the disk is full" // one more failure`,
		"a/a_test.go":        "\"members are down\", \"the disk is full\" // a comment that goes\n\"down\\none more failure\"",
		"a/testdata/a.txtar": "\n\nstdout '^stopping members\\.$'\nstdout 'someone more failures'",
		"docs/a.md":          "# Title\nThen one\nmore failure is too much.",
		".cache/a.md":        "one more failure",
	} {
		files[name] = &fstest.MapFile{Data: []byte(text)}
	}
	got, err := removedStrings(files, [][]byte{[]byte(old)})
	want := []string{"a/a_test.go:2: down one more", "a/testdata/a.txtar:3: stopping members", "docs/a.md:2: one more failure"}
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Errorf("%v; -want +got:\n%s", err, diff)
	}
}
