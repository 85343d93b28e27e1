//go:build !linux

package kubeapi

import "syscall"

func endWithParent() *syscall.SysProcAttr { return nil }
