// Package answers gives etcd and musterd the same requests, written by hand, and compares the answers:
// over gRPC, the JSON gateway and HTTP. Package differential does that with random requests.
package answers
