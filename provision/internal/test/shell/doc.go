// Package shell tests that shellcheck reads every long shell script.
package shell
