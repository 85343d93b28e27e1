// Launcher runs another program in its place. Tests install it instead of the large
// programs, which muster would hash and upload in every operation.
package main

import (
	"os"
	"syscall"
)

// program is set by the linker.
var program string

func main() {
	// Many members share the processors, and memory is plentiful.
	panic(syscall.Exec(program, os.Args, append(os.Environ(), "GOMAXPROCS=1", "GOGC=400")))
}
