package disk

import (
	"context"
	"os"
	"path/filepath"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
)

// node is a file or directory.
type node struct {
	fs.LoopbackNode
	disk *Disk
}

// WrapChild implements fs.NodeWrapChilder.
func (n *node) WrapChild(context.Context, fs.InodeEmbedder) fs.InodeEmbedder {
	return &node{LoopbackNode: fs.LoopbackNode{RootData: n.RootData}, disk: n.disk}
}

func (n *node) at(name string) string {
	return filepath.Join(n.disk.backing, n.Path(n.Root()), name)
}

// handle is an open file.
type handle struct {
	disk    *Disk
	file    *os.File
	content *content // nil when it is open for reading only
}

func (d *Disk) handle(path string, flags uint32, mode os.FileMode) (*handle, error) {
	// What is overwritten has to be read, and the kernel does the appending.
	wanted := int(flags) &^ (syscall.O_APPEND | syscall.O_WRONLY | syscall.O_EXCL | syscall.O_TRUNC)
	writable := flags&(syscall.O_WRONLY|syscall.O_RDWR) != 0
	if writable {
		wanted |= syscall.O_RDWR
	}
	file, err := os.OpenFile(path, wanted, mode)
	if err != nil || !writable {
		return &handle{disk: d, file: file}, err
	}
	content, err := d.open(file)
	return &handle{d, file, content}, err
}

// Open implements fs.NodeOpener.
func (n *node) Open(_ context.Context, flags uint32) (fs.FileHandle, uint32, syscall.Errno) {
	n.disk.unlinking.RLock()
	defer n.disk.unlinking.RUnlock()
	h, err := n.disk.handle(n.at(""), flags, 0)
	if err == nil && flags&syscall.O_TRUNC != 0 && h.content != nil {
		err = h.content.truncate(0)
	}
	if err != nil {
		return nil, 0, fs.ToErrno(err)
	}
	return h, fuse.FOPEN_KEEP_CACHE, 0
}

// Create implements fs.NodeCreater.
func (n *node) Create(ctx context.Context, name string, flags, mode uint32, out *fuse.EntryOut) (*fs.Inode, fs.FileHandle, uint32, syscall.Errno) {
	path := n.at(name)
	_, missing := os.Lstat(path)
	if n.disk.trouble.Load().Full && missing != nil {
		return nil, nil, 0, syscall.ENOSPC
	}
	h, err := n.disk.handle(path, flags|syscall.O_CREAT, os.FileMode(mode))
	if err != nil {
		return nil, nil, 0, fs.ToErrno(err)
	}
	if missing != nil {
		n.disk.changed(change{undo: func() error { return os.Remove(path) }})
	}
	inode, errno := n.Lookup(ctx, name, out)
	return inode, h, 0, errno
}

// Mkdir implements fs.NodeMkdirer.
func (n *node) Mkdir(ctx context.Context, name string, mode uint32, out *fuse.EntryOut) (*fs.Inode, syscall.Errno) {
	path := n.at(name)
	inode, errno := n.LoopbackNode.Mkdir(ctx, name, mode, out)
	if errno == 0 {
		n.disk.changed(change{undo: func() error { return os.Remove(path) }})
	}
	return inode, errno
}

// Rmdir implements fs.NodeRmdirer.
func (n *node) Rmdir(ctx context.Context, name string) syscall.Errno {
	path := n.at(name)
	errno := n.LoopbackNode.Rmdir(ctx, name)
	if errno == 0 {
		n.disk.changed(change{undo: func() error { return os.Mkdir(path, 0o700) }})
	}
	return errno
}

// Link implements fs.NodeLinker.
func (n *node) Link(ctx context.Context, target fs.InodeEmbedder, name string, out *fuse.EntryOut) (*fs.Inode, syscall.Errno) {
	path := n.at(name)
	other, ok := target.(*node)
	if !ok {
		return nil, syscall.EXDEV
	}
	n.disk.unlinking.RLock()
	defer n.disk.unlinking.RUnlock()
	inode, errno := n.LoopbackNode.Link(ctx, &other.LoopbackNode, name, out)
	if errno == 0 {
		n.disk.changed(change{undo: func() error { return os.Remove(path) }})
	}
	return inode, errno
}

// Unlink implements fs.NodeUnlinker.
func (n *node) Unlink(_ context.Context, name string) syscall.Errno {
	n.disk.unlinking.Lock()
	defer n.disk.unlinking.Unlock()
	path, aside := n.at(name), n.disk.aside()
	err := os.Rename(path, aside)
	if err == nil {
		n.RmChild(name) // the library does this only after the lock is released
		n.disk.changed(change{
			undo:   func() error { return os.Rename(aside, path) },
			settle: func() error { return os.Remove(aside) },
		})
	}
	return fs.ToErrno(err)
}

// Rename implements fs.NodeRenamer.
func (n *node) Rename(_ context.Context, name string, parent fs.InodeEmbedder, newName string, flags uint32) syscall.Errno {
	to, ok := parent.(*node)
	if !ok || flags != 0 {
		return syscall.EINVAL
	}
	from, target, aside := n.at(name), to.at(newName), n.disk.aside()
	replaces := os.Link(target, aside) == nil // there is none, or an empty directory
	if err := os.Rename(from, target); err != nil {
		return fs.ToErrno(err)
	}
	c := change{undo: func() error { return os.Rename(target, from) }}
	if replaces {
		c.undo = func() error {
			if err := os.Rename(target, from); err != nil {
				return err
			}
			return os.Rename(aside, target)
		}
		c.settle = func() error { return os.Remove(aside) }
	}
	n.disk.changed(c)
	return 0
}

// Getattr implements fs.NodeGetattrer.
func (n *node) Getattr(ctx context.Context, f fs.FileHandle, out *fuse.AttrOut) syscall.Errno {
	n.disk.unlinking.RLock()
	defer n.disk.unlinking.RUnlock()
	return n.LoopbackNode.Getattr(ctx, f, out)
}

// Setattr implements fs.NodeSetattrer. Other attributes than the size last at
// once.
func (n *node) Setattr(ctx context.Context, f fs.FileHandle, in *fuse.SetAttrIn, out *fuse.AttrOut) syscall.Errno {
	n.disk.unlinking.RLock()
	defer n.disk.unlinking.RUnlock()
	if size, ok := in.GetSize(); ok {
		h, _ := f.(*handle)
		if h == nil || h.content == nil {
			opened, err := n.disk.handle(n.at(""), syscall.O_RDWR, 0)
			if err != nil {
				return fs.ToErrno(err)
			}
			defer func() { _ = opened.Release(ctx) }()
			h = opened
		}
		if err := h.content.truncate(int64(size)); err != nil {
			return fs.ToErrno(err)
		}
		in.Valid &^= fuse.FATTR_SIZE
	}
	if h, ok := f.(*handle); ok && in.Valid&(fuse.FATTR_MODE|fuse.FATTR_UID|fuse.FATTR_GID) == 0 {
		return h.Getattr(ctx, out)
	}
	return n.LoopbackNode.Setattr(ctx, nil, in, out)
}

// Statfs implements fs.NodeStatfser.
func (n *node) Statfs(ctx context.Context, out *fuse.StatfsOut) syscall.Errno {
	errno := n.LoopbackNode.Statfs(ctx, out)
	if n.disk.trouble.Load().Full {
		out.Bfree, out.Bavail = 0, 0
	}
	return errno
}

// Fsync implements fs.NodeFsyncer.
func (n *node) Fsync(_ context.Context, f fs.FileHandle, _ uint32) syscall.Errno {
	if h, ok := f.(*handle); ok && h.content != nil {
		return fs.ToErrno(h.content.sync())
	}
	return n.disk.syncNames()
}

func (d *Disk) syncNames() syscall.Errno {
	if err := d.trouble.Load().SyncError; err != 0 {
		return err
	}
	if d.dead.Load() {
		return syscall.EIO
	}
	return fs.ToErrno(d.settle(d.journalled()))
}

// directory is an open directory.
type directory struct {
	fs.FileReaddirenter
	fs.FileReleasedirer
	fs.FileSeekdirer
	disk *Disk
}

// OpendirHandle implements fs.NodeOpendirHandler.
func (n *node) OpendirHandle(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) {
	stream, errno := fs.NewLoopbackDirStream(n.at(""))
	if errno != 0 {
		return nil, 0, errno
	}
	return &directory{stream.(fs.FileReaddirenter), stream.(fs.FileReleasedirer), stream.(fs.FileSeekdirer), n.disk}, 0, 0
}

// Fsyncdir implements fs.FileFsyncdirer.
func (d *directory) Fsyncdir(context.Context, uint32) syscall.Errno { return d.disk.syncNames() }

// Read implements fs.FileReader.
func (h *handle) Read(_ context.Context, buffer []byte, offset int64) (fuse.ReadResult, syscall.Errno) {
	trouble := h.disk.trouble.Load()
	trouble.delay(trouble.ReadDelay)
	return fuse.ReadResultFd(h.file.Fd(), offset, len(buffer)), 0
}

// Write implements fs.FileWriter.
func (h *handle) Write(_ context.Context, data []byte, offset int64) (uint32, syscall.Errno) {
	if h.content == nil {
		return 0, syscall.EBADF
	}
	count, err := h.content.write(data, offset)
	return uint32(max(0, count)), fs.ToErrno(err)
}

// Allocate implements fs.FileAllocater.
func (h *handle) Allocate(_ context.Context, offset, size uint64, mode uint32) syscall.Errno {
	if h.content == nil {
		return syscall.EBADF
	}
	return fs.ToErrno(h.content.allocate(int64(offset), int64(size), mode))
}

// Getattr implements fs.FileGetattrer.
func (h *handle) Getattr(_ context.Context, out *fuse.AttrOut) syscall.Errno {
	var stat syscall.Stat_t
	if err := syscall.Fstat(int(h.file.Fd()), &stat); err != nil {
		return fs.ToErrno(err)
	}
	out.FromStat(&stat)
	return 0
}

// Release implements fs.FileReleaser.
func (h *handle) Release(context.Context) syscall.Errno {
	if h.content != nil {
		h.content.release()
	}
	return fs.ToErrno(h.file.Close())
}
