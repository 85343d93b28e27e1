//go:build !linux

package simulated

import "os"

// readLine leaves the line to the interpreter.
func readLine(*os.File) (line []byte, isPipe bool) { return nil, false }
