// Package repair has the commands that repair a cluster: replace, recover and heal.
package repair
