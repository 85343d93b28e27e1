// Package installations tests the adoption of etcd as guides and installers leave it, on hosts with a
// real systemd. The first seeds are known layouts, and the others combine their traits. Run it with
// make test-adoption.
package installations
