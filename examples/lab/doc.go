// Package lab holds scripts for throwaway hosts to try muster on: Debian with systemd and sshd, one
// container each. "up" creates them and writes an inventory, "down" removes them.
package lab
