// Package setup has the commands that install and change a cluster: init, validate, trust, plan, apply, adopt, demo and practice.
package setup
