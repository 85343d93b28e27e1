// Package drill has only tests. They search the states that an operator meets after accidents.
//
// An episode follows from its seed. It installs a cluster on simulated hosts, lets a client write
// and watch, and causes one to three accidents. Then an operator runs only what muster suggests.
// The programs are a black box, so the drill also runs with those of an earlier release.
//
// docs/development/testing.md lists the accidents, the checks and their limits.
package drill
