// Package plant has one constant for each bug that a build tag plants in the replication, to
// show that the fault tests find it. All constants are false in a normal build.
package plant
