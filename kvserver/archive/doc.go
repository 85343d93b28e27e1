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
//
// TERM is the term of the last entry, TIME is in nanoseconds since 1970. Encrypted objects end
// in .age. Only the head is ever written again. It is not encrypted, and has no keys or values.
//
// SERIES is the cluster ID, a dot and a number that is higher for each new series. A leader
// continues a series only if its own data has everything that is in it. A cluster that was
// created again, set back or cut down to one member therefore begins another series.
//
// Release 191a323 writes no heads, omits the number for the first series, and continues the one
// with the highest number.
package archive
