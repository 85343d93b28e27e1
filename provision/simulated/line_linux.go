package simulated

import (
	"bytes"
	"errors"
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// readLine takes one line from a pipe, and nothing behind it. The interpreter makes a system call for each byte instead,
// which for the long scripts on the input took a sixth of the time of the tests. isPipe is false if nothing was taken.
func readLine(in *os.File) (line []byte, isPipe bool) {
	conn, err := in.SyscallConn()
	if err != nil {
		return nil, false
	}
	copied, copier, err := os.Pipe()
	if err != nil {
		return nil, false
	}
	defer copied.Close()
	defer copier.Close()
	for {
		var size int64
		var teeErr error
		err := conn.Read(func(fd uintptr) bool {
			size, teeErr = unix.Tee(int(fd), int(copier.Fd()), 32<<10, unix.SPLICE_F_NONBLOCK)
			return !errors.Is(teeErr, unix.EAGAIN)
		})
		if err != nil || teeErr != nil || size == 0 {
			return line, len(line) > 0
		}
		waiting := make([]byte, size)
		if _, err := io.ReadFull(copied, waiting); err != nil {
			return line, len(line) > 0
		}
		end := bytes.IndexByte(waiting, '\n')
		if end >= 0 {
			waiting = waiting[:end+1]
		}
		taken, err := io.ReadFull(in, waiting)
		if line = append(line, waiting[:taken]...); end >= 0 || err != nil {
			return line, true
		}
	}
}
