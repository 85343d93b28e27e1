//go:build !linux && !darwin

package scratch

func freeBytes(string) (_ uint64, known bool) { return 0, false }
