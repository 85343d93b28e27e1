// Package hardened tests muster on hosts with a real systemd and sshd whose settings differ from the
// defaults. make test-hosts prepares the files that it needs.
package hardened
