// Prepare builds programs for the tests of cmd/muster, which cannot import testenv. It prints the
// path of the program that its argument names, or for "launchers" the directory of the launchers.
package main

import (
	"fmt"
	"os"

	"muster/provision/internal/test/testenv"
)

func main() {
	path, err := prepare(os.Args[1])
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1) //nolint:forbidigo // this is main
	}
	fmt.Print(path)
}

func prepare(name string) (string, error) {
	if name == "launchers" {
		return testenv.BuildLaunchers()
	}
	return testenv.Build(name)
}
