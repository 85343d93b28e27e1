package snapshotstore

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"muster/kvserver/disk"
)

const (
	tarBlock   = 512
	tarTrailer = 2 * tarBlock
)

// packedFile is a file of an archive, and the bytes that it takes there.
type packedFile struct {
	name  string
	bytes int64
}

// archiveSize is exact, because raft wants to know it before it sends the first byte.
func archiveSize(content []packedFile) int64 {
	size := int64(tarTrailer)
	for _, file := range content {
		size += file.bytes
	}
	return size
}

// packFrom streams files of dir as a tar archive, from an offset on. The same files always give the same bytes.
func packFrom(files vfs.FS, dir string, content []packedFile, offset int64) (io.ReadCloser, error) {
	for len(content) > 0 && offset >= content[0].bytes {
		content, offset = content[1:], offset-content[0].bytes
	}
	reader, writer := io.Pipe()
	go func() { writer.CloseWithError(pack(writer, files, dir, content)) }()
	if _, err := io.CopyN(io.Discard, reader, offset); err != nil {
		return nil, errors.Join(err, reader.Close())
	}
	return reader, nil
}

// listFiles returns the files below dir/sub, with names relative to dir.
func listFiles(files vfs.FS, dir, sub string) (content []packedFile, err error) {
	entries, err := files.List(filepath.Join(dir, sub))
	if err != nil {
		return nil, err
	}
	slices.Sort(entries)
	for _, entry := range entries {
		name := filepath.Join(sub, entry)
		info, err := files.Stat(filepath.Join(dir, name))
		if err != nil {
			return nil, err
		}
		below := []packedFile{{name, tarBlock + (info.Size()+tarBlock-1)/tarBlock*tarBlock}}
		if info.IsDir() {
			if below, err = listFiles(files, dir, name); err != nil {
				return nil, err
			}
		}
		content = append(content, below...)
	}
	return content, nil
}

func pack(w io.Writer, files vfs.FS, dir string, content []packedFile) error {
	archive := tar.NewWriter(w)
	for _, file := range content {
		if err := packFile(archive, files, dir, file.name); err != nil {
			return fmt.Errorf("pack %s: %w", file.name, err)
		}
	}
	return archive.Close()
}

func packFile(archive *tar.Writer, files vfs.FS, dir, name string) error {
	file, err := files.Open(filepath.Join(dir, name))
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	header := &tar.Header{Format: tar.FormatUSTAR, Typeflag: tar.TypeReg, Name: filepath.ToSlash(name), Mode: 0o600, Size: info.Size()}
	if info.Size() >= 8<<30 {
		header.Format = tar.FormatGNU // sizes above 8 GiB, still in one header block
	}
	if err := archive.WriteHeader(header); err != nil {
		return err
	}
	_, err = io.Copy(archive, file)
	return err
}

// unpacker writes a tar stream into a directory; Close returns after every
// file, and the directory itself, is synced.
type unpacker struct {
	*io.PipeWriter
	done chan struct{}
	err  error // set before done is closed
}

func newUnpacker(files vfs.FS, dir string) *unpacker {
	reader, writer := io.Pipe()
	u := &unpacker{PipeWriter: writer, done: make(chan struct{})}
	go func() {
		u.err = unpack(reader, files, dir)
		close(u.done) // first, so that ended is true once a Write has failed
		reader.CloseWithError(errors.Join(u.err, io.ErrClosedPipe))
	}()
	return u
}

func (u *unpacker) Close() error {
	if err := u.PipeWriter.Close(); err != nil {
		return err
	}
	<-u.done
	return u.err
}

func (u *unpacker) abort() {
	_ = u.CloseWithError(io.ErrUnexpectedEOF)
	<-u.done
}

// ended reports whether it takes no more data. A write to the disk can fail after Write has returned.
func (u *unpacker) ended() bool {
	select {
	case <-u.done:
		return true
	default:
		return false
	}
}

func unpack(r io.Reader, files vfs.FS, dir string) error {
	if err := files.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	directories := map[string]bool{dir: true}
	archive := tar.NewReader(r)
	for {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		name := filepath.FromSlash(header.Name)
		if !filepath.IsLocal(name) || header.Typeflag != tar.TypeReg || strings.ContainsRune(name, 0) {
			return fmt.Errorf("the stream contains %q, which is not a regular file of the database", header.Name)
		}
		path := filepath.Join(dir, name)
		if err := files.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			return err
		}
		directories[filepath.Dir(path)] = true
		if err := disk.WriteStream(files, path, archive); err != nil {
			return fmt.Errorf("unpack %s: %w", name, err)
		}
	}
	// The trailer's padding must be read for the sender's byte count.
	if _, err := io.Copy(io.Discard, r); err != nil {
		return err
	}
	for directory := range directories {
		if err := disk.SyncDir(files, directory); err != nil {
			return err
		}
	}
	return disk.SyncDir(files, filepath.Dir(dir))
}
