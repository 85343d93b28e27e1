// Launcher runs another program in its place. Tests install it instead of the large
// programs, which muster would hash and upload in every operation.
package main

import (
	"os"
	"strings"
	"syscall"
)

// The linker sets the program, and variables to add to its environment.
var program, variables string

func main() {
	panic(syscall.Exec(program, os.Args, append(os.Environ(), strings.Fields(variables)...)))
}
