// Package watch sends the changes of keys to watchers. It knows nothing about gRPC
// or the network.
//
// A watcher is synced or catching up. Synced watchers receive every revision as it
// becomes visible, from one goroutine that never blocks: if the stream of a watcher
// has no room, the watcher has to catch up instead. The revisions that such a
// watcher has missed are read from the history by the goroutine that reads the
// stream, at the speed of that stream. So a client that does not read uses a limited
// amount of memory, and delays neither other clients nor the state machine.
//
// A stream uses at most four times Options.StreamBytes: responses that waited and events
// from the history, in the part that is sent and in the next one. A single larger revision
// can exceed that, and so can a burst, by the reserve that all streams share.
package watch
