//go:build !linux

package salvage

import "syscall"

// endsWithParent needs Linux, which all hosts have.
func endsWithParent() *syscall.SysProcAttr { return nil }
