// Changed reads the paths of changed files, one on each line, and prints the directories of the packages and
// modules whose tests they can affect. make test-changed runs it at the top of the checkout.
package main

import (
	"fmt"
	"io"
	"os"
	"strings"
)

func main() {
	if err := run(os.Stdin, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1) //nolint:forbidigo // this is main
	}
}

func run(in io.Reader, out io.Writer) error {
	text, err := io.ReadAll(in)
	if err != nil {
		return fmt.Errorf("read the changed paths: %w", err)
	}
	all, err := readSuites(".")
	if err != nil {
		return fmt.Errorf("read the packages: %w", err)
	}
	files := strings.FieldsFunc(string(text), func(r rune) bool { return r == '\n' })
	_, err = fmt.Fprintln(out, strings.Join(all.affectedBy(files...), " "))
	return err
}
