// Package shell tests the scripts of CI and of the release check, and that shellcheck reads every long shell script.
package shell
