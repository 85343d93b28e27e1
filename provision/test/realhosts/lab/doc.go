// Package lab installs clusters on hosts with a real systemd and sshd, and breaks them. make test-lab,
// test-manual, test-findings, bench, bench-size, bench-provision and bench-upload run its tests.
package lab
