package simulated

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"sync"

	"github.com/pkg/sftp"
)

// sftpFiles serves the files of a host over SFTP.
type sftpFiles struct {
	files *view
	// log gets the cause of the first write that fails.
	log    io.Writer
	logged sync.Once
}

// sftpServerTool is sftp-server [-e] of OpenSSH.
func sftpServerTool(c *call) error {
	f := c.flags()
	logs := f.BoolP("stderr", "e", false, "")
	if err := c.parse(f); err != nil {
		return err
	}
	std := c.stdio
	if !*logs {
		std.err = io.Discard
	}
	return c.serveSFTP(std)
}

// serveSFTP serves one client until its input ends.
func (s *userShell) serveSFTP(std stdio) error {
	files := &sftpFiles{files: s.files, log: std.err}
	server := sftp.NewRequestServer(sftpStream{std.in, std.out},
		sftp.Handlers{FileGet: files, FilePut: files, FileCmd: files, FileList: files},
		sftp.WithStartDirectory(s.env["HOME"]))
	if err := server.Serve(); !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) { // with open files
		return err
	}
	return nil
}

// sftpStream leaves the input and output open for the rest of a script.
type sftpStream struct {
	io.Reader
	io.Writer
}

func (sftpStream) Close() error { return nil }

var (
	_ sftp.FileReader           = (*sftpFiles)(nil)
	_ sftp.FileWriter           = (*sftpFiles)(nil)
	_ sftp.PosixRenameFileCmder = (*sftpFiles)(nil)
	_ sftp.LstatFileLister      = (*sftpFiles)(nil)
	_ sftp.ReadlinkFileLister   = (*sftpFiles)(nil)
	_ sftp.RealPathFileLister   = (*sftpFiles)(nil)
)

func (s *sftpFiles) Fileread(r *sftp.Request) (io.ReaderAt, error) { return s.files.open(r.Filepath) }

func (s *sftpFiles) Filewrite(r *sftp.Request) (io.WriterAt, error) {
	p := r.Pflags()
	flags := os.O_WRONLY
	for flag, asked := range map[int]bool{os.O_CREATE: p.Creat, os.O_TRUNC: p.Trunc, os.O_EXCL: p.Excl} {
		if asked {
			flags |= flag
		}
	}
	f, err := s.files.create(r.Filepath, flags, 0o666)
	if err != nil {
		return nil, err
	}
	if info, err := f.os.Stat(); err == nil && p.Append && info.Mode()&fs.ModeNamedPipe != 0 {
		return &sftpPipe{pipe: f.os, early: map[int64][]byte{}}, nil
	}
	return sftpUpload{f, s}, nil
}

// sftpUpload is a file that an SFTP client writes.
type sftpUpload struct {
	*file
	server *sftpFiles
}

func (u sftpUpload) WriteAt(p []byte, off int64) (int, error) {
	n, err := u.file.WriteAt(p, off)
	if err != nil {
		u.server.logged.Do(func() { fmt.Fprintf(u.server.log, "process_write: write %q: %s\n", u.name, reason(err)) })
	}
	return n, err
}

// sftpPipe is a named pipe that an SFTP client writes. OpenSSH does the writes in their order, and the library does not.
type sftpPipe struct {
	mu    sync.Mutex
	pipe  *os.File
	next  int64
	early map[int64][]byte // by offset
}

func (w *sftpPipe) WriteAt(p []byte, off int64) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.early[off] = bytes.Clone(p)
	for piece, ok := w.early[w.next]; ok; piece, ok = w.early[w.next] {
		if _, err := w.pipe.Write(piece); err != nil {
			return 0, err
		}
		delete(w.early, w.next)
		w.next += int64(len(piece))
	}
	return len(p), nil
}

func (w *sftpPipe) Close() error { return w.pipe.Close() }

func (s *sftpFiles) Filecmd(r *sftp.Request) error {
	switch r.Method {
	case "Setstat":
		return s.setstat(r)
	case "Rename":
		if _, err := s.files.stat(r.Target, false); err == nil {
			return fs.ErrExist // version 3 of the protocol does not replace files
		}
		return s.files.rename(r.Filepath, r.Target)
	case "Rmdir", "Remove":
		return s.files.remove(r.Filepath, false)
	case "Mkdir":
		return s.files.mkdir(r.Filepath, 0o755)
	case "Symlink":
		return s.files.symlink(r.Filepath, r.Target)
	}
	return sftp.ErrSSHFxOpUnsupported
}

func (s *sftpFiles) PosixRename(r *sftp.Request) error { return s.files.rename(r.Filepath, r.Target) }

func (s *sftpFiles) setstat(r *sftp.Request) error {
	flags, attrs := r.AttrFlags(), r.Attributes()
	if flags.Permissions {
		if err := s.files.chmod(r.Filepath, attrs.FileMode().Perm()); err != nil {
			return err
		}
	}
	if flags.Size {
		f, err := s.files.create(r.Filepath, os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		return errors.Join(f.os.Truncate(int64(attrs.Size)), f.Close())
	}
	if flags.UidGid {
		return sftp.ErrSSHFxOpUnsupported
	}
	return nil
}

// entries is the response to a listing.
type entries []fs.FileInfo

func (e entries) ListAt(into []fs.FileInfo, offset int64) (int, error) {
	if offset >= int64(len(e)) {
		return 0, io.EOF
	}
	n := copy(into, e[offset:])
	if n < len(into) {
		return n, io.EOF
	}
	return n, nil
}

func (s *sftpFiles) Filelist(r *sftp.Request) (sftp.ListerAt, error) {
	if r.Method != "List" {
		info, err := s.files.stat(r.Filepath, true)
		return entries{info}, err
	}
	dir, err := s.files.readDir(r.Filepath)
	if err != nil {
		return nil, err
	}
	var all entries
	for _, d := range dir {
		info, err := d.Info()
		if err != nil {
			return nil, err
		}
		all = append(all, info)
	}
	return all, nil
}

func (s *sftpFiles) Lstat(r *sftp.Request) (sftp.ListerAt, error) {
	info, err := s.files.stat(r.Filepath, false)
	return entries{info}, err
}

func (s *sftpFiles) Readlink(name string) (string, error) { return s.files.readlink(name) }

func (s *sftpFiles) RealPath(name string) (string, error) {
	if !path.IsAbs(name) {
		name = path.Join(s.files.accounts.homeOf(s.files.user), name)
	}
	p, err := s.files.real(name)
	if err != nil {
		return "", err
	}
	return s.files.virtual(p), nil
}
