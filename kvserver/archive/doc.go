// Package archive keeps a continuous backup of a cluster outside it: snapshots, and the
// entries of the raft log between them. From these the state at any time can be restored.
//
// The leader writes the archive. Only committed entries are in it, so that two members that
// both take themselves for the leader write the same. The objects of one series share a folder,
// and their names say what they contain:
//
//	SERIES/snapshot-INDEX-TERM-TIME.db.zst       the state after the entry INDEX
//	SERIES/log-FIRST-LAST-TERM-TIME.zst          entries, the last of which was written at TIME
//	SERIES/head.json.zst                         the identity of the data, and how far it goes
//	SERIES/sums-LAST.json.zst                    sizes and checksums; the newest are in the head
//	SERIES/unusable-NAME                         marks an object whose checksum is wrong
//	SERIES/verified-TIME                         records the last verification
//	SERIES/thinned-INDEX-TIME                    before that entry, only single snapshots were kept
//
// TERM is the term of the last entry, TIME is in nanoseconds since 1970. Encrypted objects end
// in .age. Only the head is ever written again. Only snapshots and logs have keys and values,
// and only they are encrypted.
//
// In some stores a failed upload leaves an empty or a half object. It has no checksum, and a later
// object has the same entries. Readers take any chain of objects that they can read.
//
// SERIES is the cluster ID, a dot and a number that is higher for each new series. A leader
// continues a series only if its own data has everything that is in it. A cluster that was
// created again, set back or cut down to one member therefore begins another series.
//
// The hosts of an etcd send their scheduled snapshots instead (Sender). There SERIES is the cluster ID, a dot and 1, 2, ...:
//
//	SERIES/snapshot-TIME-rREVISION-SIZEB.db      a snapshot in etcd's format
//	SERIES/history.json.zst                      the head
//	SERIES/sending.json.zst                      the member that is sending one
//
// Release 191a323 writes no heads, omits the number for the first series, and continues the one
// with the highest number.
package archive
