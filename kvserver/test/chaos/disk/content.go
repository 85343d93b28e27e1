package disk

import (
	"os"
	"slices"
	"sync"
	"syscall"
)

// content is what a file holds and what it held when it was last synced.
type content struct {
	disk  *Disk
	inode uint64
	file  *os.File
	users int // handles; guarded by the disk's mutex

	mu     sync.Mutex
	undo   []before
	synced int // writes whose undoing was forgotten
	asked  int // writes before the last sync began, with those in synced
}

// before is a part of a file before a write, and the file's size.
type before struct {
	offset int64
	data   []byte
	size   int64
}

// open returns the content behind a file that was opened for writing. Every
// handle has to be released.
func (d *Disk) open(file *os.File) (*content, error) {
	var stat syscall.Stat_t
	if err := syscall.Fstat(int(file.Fd()), &stat); err != nil {
		return nil, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	c, ok := d.contents[stat.Ino]
	if !ok {
		descriptor, err := syscall.Dup(int(file.Fd()))
		if err != nil {
			return nil, err
		}
		c = &content{disk: d, inode: stat.Ino, file: os.NewFile(uintptr(descriptor), file.Name())}
		d.contents[stat.Ino] = c
	}
	c.users++
	return c, nil
}

func (c *content) release() {
	c.disk.mu.Lock()
	defer c.disk.mu.Unlock()
	c.users--
	c.forget()
}

// forget drops the content when nobody writes to it and all of it is synced. The
// caller holds the disk's mutex.
func (c *content) forget() {
	c.mu.Lock()
	clean := len(c.undo) == 0
	c.mu.Unlock()
	if clean && c.users == 0 && c.disk.contents[c.inode] == c {
		delete(c.disk.contents, c.inode)
		_ = c.file.Close()
	}
}

// remember keeps what is about to be changed, length bytes from offset on. The
// caller holds mu.
func (c *content) remember(offset, length int64) error {
	info, err := c.file.Stat()
	if err != nil {
		return err
	}
	size := info.Size()
	old := before{offset: offset, size: size}
	if offset < size {
		old.data = make([]byte, min(length, size-offset))
		if _, err := c.file.ReadAt(old.data, offset); err != nil {
			return err
		}
	} else if c.synced+len(c.undo) > c.asked {
		return nil // an older size, to which the file is cut, is known
	}
	c.undo = append(c.undo, old)
	return nil
}

func (c *content) write(data []byte, offset int64) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	trouble := c.disk.trouble.Load()
	if c.disk.dead.Load() {
		return 0, syscall.EIO
	}
	if trouble.WriteError != 0 {
		return 0, trouble.WriteError
	}
	if trouble.Full {
		if info, err := c.file.Stat(); err != nil || offset+int64(len(data)) > info.Size() {
			return 0, syscall.ENOSPC
		}
	}
	if err := c.remember(offset, int64(len(data))); err != nil {
		return 0, err
	}
	return syscall.Pwrite(int(c.file.Fd()), data, offset)
}

func (c *content) truncate(size int64) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	info, err := c.file.Stat()
	if err != nil {
		return err
	}
	if err := c.remember(size, max(0, info.Size()-size)); err != nil {
		return err
	}
	return c.file.Truncate(size)
}

func (c *content) allocate(offset, length int64, mode uint32) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.disk.trouble.Load().Full {
		return syscall.ENOSPC
	}
	if err := c.remember(offset, length); err != nil {
		return err
	}
	return syscall.Fallocate(int(c.file.Fd()), mode, offset, length)
}

// sync makes what was written before last, and the names with it. After one that
// failed the next one does; ext4 would forget what the failed one was for.
func (c *content) sync() error {
	c.mu.Lock()
	written := c.synced + len(c.undo)
	c.asked = written
	c.mu.Unlock()
	names := c.disk.journalled()
	trouble := c.disk.trouble.Load()
	trouble.delay(trouble.SyncDelay)
	err := c.disk.flush(c.file)
	c.mu.Lock()
	if c.disk.dead.Load() {
		err = syscall.EIO
	}
	if trouble.SyncError != 0 {
		err = trouble.SyncError
	}
	if err != nil {
		c.mu.Unlock()
		return err
	}
	if count := written - c.synced; count > 0 {
		c.undo = slices.Delete(c.undo, 0, count)
		c.synced = written
	}
	c.mu.Unlock()
	c.disk.mu.Lock()
	c.forget()
	c.disk.mu.Unlock()
	return c.disk.settle(names)
}

// revert gives the file back what it held when it was last synced, and as many
// writes since as were lucky.
func (c *content) revert(lucky func(int) int) error {
	defer c.file.Close()
	for i := len(c.undo) - 1; i >= lucky(len(c.undo)); i-- {
		old := c.undo[i]
		if _, err := c.file.WriteAt(old.data, old.offset); err != nil {
			return err
		}
		if err := c.file.Truncate(old.size); err != nil {
			return err
		}
	}
	return nil
}
