//go:build !linux

package processes

import "syscall"

func endWithParent() *syscall.SysProcAttr { return nil }
