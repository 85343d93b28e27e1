// Package takedown has the commands that take a host or a cluster down: remove and reset.
package takedown
