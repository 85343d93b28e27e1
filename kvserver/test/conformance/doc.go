// Package conformance tests rpcserver with h2spec and with the tests that gRPC's implementations use
// for each other. It is a module of its own, because the product does not need these.
package conformance
