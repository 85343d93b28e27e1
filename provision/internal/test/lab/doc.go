// Package lab installs clusters on hosts with a real systemd and sshd, and breaks them. make test-lab,
// test-manual, test-findings, bench, bench-size and bench-provision run its tests.
package lab
