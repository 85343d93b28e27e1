//go:build !unix

package fileowner

// Keep does nothing on a system without root.
func Keep(string, ...string) (restore func() error) { return func() error { return nil } }
