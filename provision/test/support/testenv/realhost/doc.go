// Package realhost gives tests Debian hosts with a real systemd and sshd, in Linux namespaces. It
// needs root and no container engine. The test and its hosts share one network, which has no route
// to the outside.
//
// The script rootfs in this directory creates the files of a host. TestMain builds or downloads
// what the tests need, and then calls Isolate.
package realhost
