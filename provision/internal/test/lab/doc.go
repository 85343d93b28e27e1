// Package lab installs clusters on hosts with a real systemd and sshd, and breaks them. make test-lab,
// test-findings, test-lifecycle, test-recovery and bench-provision run its tests.
package lab
