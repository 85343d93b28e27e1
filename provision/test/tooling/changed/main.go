// Changed reads the paths of changed files, one on each line, and prints the directories of the packages and
// modules whose tests they can affect. With -strings COMMIT, it prints the places in tests and pages that have
// a string which these files have lost since the commit. The Makefile runs it at the top of the checkout.
package main

import (
	"flag"
	"fmt"
	"io"
	"os"
	"strings"
)

func main() {
	commit := flag.String("strings", "", "name the tests and pages with strings that were removed since this commit")
	flag.Parse()
	if err := run(*commit, os.Stdin, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1) //nolint:forbidigo // this is main
	}
}

func run(commit string, in io.Reader, out io.Writer) error {
	text, err := io.ReadAll(in)
	if err != nil {
		return fmt.Errorf("read the changed paths: %w", err)
	}
	files := strings.FieldsFunc(string(text), func(r rune) bool { return r == '\n' })
	if commit != "" {
		return printRemovedStrings(out, commit, files)
	}
	all, err := readSuites(".")
	if err != nil {
		return fmt.Errorf("read the packages: %w", err)
	}
	_, err = fmt.Fprintln(out, strings.Join(all.affectedBy(files...), " "))
	return err
}
