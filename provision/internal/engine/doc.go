// Package engine carries out the ordered steps of an operation on the hosts of a
// cluster. It connects to the hosts, holds their locks, runs the hooks of the
// inventory and reports what happens. Every change to a host goes through
// Host.Change, which reports and counts it.
//
// All scripts are POSIX sh. They run as the login user, or as root behind sudo or doas.
// The commands that a host must have are requiredTools and podTools in package actual.
package engine
