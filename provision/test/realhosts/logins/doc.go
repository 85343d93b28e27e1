// Package logins compares the logins of muster and of ssh at a real sshd on loopback. Each sshd has its own
// accounts and PAM configuration in a mount namespace, which needs root.
package logins
