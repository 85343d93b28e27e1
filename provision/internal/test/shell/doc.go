// Package shell tests the release check, and that shellcheck reads every long shell script.
package shell
