package etcdsnap

import (
	"go.etcd.io/bbolt"
	"golang.org/x/sys/unix"
)

// readAhead takes back bbolt's advice that the file is read at random. With that advice, a snapshot that
// is not in the page cache waits for the disk once for each page.
func readAhead(tx *bbolt.Tx) {
	_, _, _ = unix.Syscall(unix.SYS_MADVISE, tx.DB().Info().Data, uintptr(tx.Size()), unix.MADV_NORMAL)
}
