//go:build !linux

package scratch

import "syscall"

func detached() *syscall.SysProcAttr { return nil }

func attached() *syscall.SysProcAttr { return nil }
