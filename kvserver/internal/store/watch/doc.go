// Package watch sends the changes of keys to watchers. It knows nothing about gRPC
// or the network.
//
// A watcher is synced or catching up. Synced watchers receive every revision as it becomes visible,
// from one goroutine that neither blocks nor reads the store. If the stream of a watcher has no room,
// the watcher has to catch up instead: the scanner reads the history for it, at the speed of its
// stream. Each watcher reads its own previous versions, and the other watchers of its stream pass it
// meanwhile. Watchers with equal requests have one topic, and share events, reads and encodings.
//
// A stream holds Options.StreamBytes of new events, about twice as much that was read from the store,
// and the responses that are being sent. A single larger revision can exceed that, and so can a burst,
// by the reserve that all streams share.
package watch
