// Package simulated simulates hosts for the demo and the tests. Each host is an
// SSH server in this process. It has its own root directory, a POSIX shell with
// the tools that an installer calls, and a supervisor that runs the installed
// units as child processes.
//
// Real are SSH, SFTP, host keys, files (with fsync), the grammar of the shell,
// and the server process with its sockets and certificates. Simulated are
// accounts and file owners (a table, so that no root is needed), systemd, sudo,
// and the facts of the machine that Faults can change.
//
// tools.go lists every tool. Any other command fails with status 127 and
// "simulated host: NAME: not found". Close then returns ErrUnknownCommand, which fails
// the test, unless the host lacks that command on purpose.
//
// A host listens only on loopback addresses. It has four consecutive ports and
// keeps the first one, for SSH, open while it runs. Therefore no two processes
// use the same ports. Forwarded connections and those of its tools come from
// its address. A unit chooses its own source: musterd takes its advertised address.
package simulated
