// Package released tests what earlier releases have left: certificate directories, ledgers and the records of hosts.
// testdata/write archives those of a further release.
package released
