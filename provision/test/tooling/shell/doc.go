// Package shell tests the scripts of CI and of the release check, that shellcheck reads every long shell script, and that
// the reading scripts report each failed command.
package shell
