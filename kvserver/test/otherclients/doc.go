// Package otherclients runs clients that are not written with etcd's Go packages against etcd
// and against musterd, and compares what they print. `make test-clients` installs the
// clients into .cache/clients and runs the tests, which have the build tag clients.
package otherclients
