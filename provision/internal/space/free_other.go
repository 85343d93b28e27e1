//go:build !linux && !darwin

package space

func freeBytes(string) (_ uint64, known bool) { return 0, false }
