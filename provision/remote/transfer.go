package remote

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"path"

	"github.com/klauspost/compress/gzip"

	"muster/templates/shellword"
)

// Origin is a way for a host to get the content of a file.
type Origin struct {
	// Script prints the content. It may use the path $1 for a temporary file, which it removes.
	Script string
	Stdin  io.Reader
	// upload is set if Stdin is the content, and Script only unpacks it. SFTP can then carry it.
	upload bool
}

func (o Origin) function() string {
	return "origin() {\n" + o.Script + "\n}\n" + `content() { origin "$1.tmp" >"$1"; }` + "\n"
}

const readPlain, readCompressed = "cat", "gzip -dc"

// WriteFrom is WriteFile for content of any size with a known SHA-256, in
// hexadecimal. It reads the content once, and compresses it for a slow link. With an empty sum,
// File.Check must find out whether the file is complete.
func (h *Host) WriteFrom(ctx context.Context, f File, sum string, content io.Reader) error {
	plain := &countingReader{Reader: content}
	from := Origin{readPlain, plain, true}
	if h.Slow() {
		from = Origin{readCompressed, compressing(plain), true}
	}
	return h.write(ctx, f, sum, from, func() int64 { return plain.read })
}

// WriteCopy is WriteFrom for content of a size that the host fetches by itself.
func (h *Host) WriteCopy(ctx context.Context, f File, sum string, size int64, from Origin) error {
	return h.write(ctx, f, sum, from, func() int64 { return size })
}

func (h *Host) write(ctx context.Context, f File, sum string, from Origin, size func() int64) error {
	hash := "checksum"
	if sum == "" {
		hash = "true"
	}
	return h.transfer(ctx, size, from, Command{
		Label: "write " + f.Path, Functions: ChecksumFunction, Script: installScript(`content "$new"`, hash, f.Check), Args: f.args(sum),
	})
}

// transfer runs a command that writes a large file, and defines the function content for it. That fills the file $1 from the origin.
func (h *Host) transfer(ctx context.Context, size func() int64, from Origin, c Command) error {
	ctx, watch, stop := h.watchTransfer(ctx)
	defer stop()
	if from.Stdin == nil {
		watch.allow(size())
	} else {
		c.Stdin = watch.reading(from.Stdin, size)
	}
	if from.upload && !h.refusesSFTP.Load() {
		content := bufio.NewReader(c.Stdin)
		err := h.bySFTP(ctx, c, from.Script, content)
		if !errors.Is(err, errNoSFTP) {
			h.log.Debug("sent", "command", c.Label, "carrier", "sftp", "error", err)
			return err
		}
		h.log.Debug("the command carries the file", "command", c.Label, "reason", err)
		c.Stdin = content
	}
	c.Functions += from.function()
	_, err := h.Run(ctx, c)
	if from.upload {
		h.log.Debug("sent", "command", c.Label, "carrier", "command", "error", err)
	}
	return err
}

// Upload writes a large file. The login user receives it in a directory of its own, and
// root installs it as WriteFile does: through sudo, which copies every byte, the transfer
// would be slower. Progress, if not nil, is called with the bytes sent and their total.
func (h *Host) Upload(ctx context.Context, f File, p *Payload, progress func(sent, total int64)) error {
	staged, err := h.Stage(ctx, f.Path, p, progress)
	if err != nil {
		return err
	}
	h.stage.sums.Delete(staged)
	return h.transfer(ctx, p.Size, Origin{Script: "cat " + shellword.Script(staged)}, Command{
		Label: "install " + f.Path, Functions: ChecksumFunction,
		Script: installScript(`content "$new"`, "checksum", f.Check) + `rm -f "$5"`, Args: append(f.args(p.sum), staged),
	})
}

// Stage does the transfer of a later Upload to a path with the same last element. It returns the path of
// the temporary file, which belongs to the login user and is removed when the connection ends.
func (h *Host) Stage(ctx context.Context, target string, p *Payload, progress func(sent, total int64)) (string, error) {
	report := func(sent int64) {
		if progress != nil {
			progress(sent, p.Size())
		}
	}
	from := Origin{readPlain, &countingReader{Reader: bytes.NewReader(p.content), report: func(sent int64, _ bool) { report(sent) }}, true}
	if p.Size() > 2*pieceBytes && h.Slow() {
		from = Origin{readCompressed, p.compressed(report), true}
	}
	return h.receive(ctx, target, p, from, "")
}

// StageCopy is Stage for content that the host fetches by itself. After a failure, Upload sends the file.
func (h *Host) StageCopy(ctx context.Context, target string, p *Payload, from Origin) error {
	_, err := h.receive(ctx, target, p, from, `got=$(checksum <"$1")
[ "${got%% *}" = "$2" ] || { echo "the copy has the wrong checksum" >&2; exit 1; }`)
	return err
}

func (h *Host) receive(ctx context.Context, target string, p *Payload, from Origin, check string) (string, error) {
	dir, err := h.stage.make(ctx, h)
	if err != nil {
		return "", err
	}
	staged := path.Join(dir, path.Base(target))
	if sum, _ := h.stage.sums.LoadAndDelete(staged); sum != p.sum {
		err = h.transfer(ctx, p.Size, from, Command{
			Label: "upload " + target, Functions: ChecksumFunction,
			Script: `umask 077; content "$1" || exit` + "\n" + check, Args: []string{staged, p.sum}, AsLogin: true,
		})
	}
	if err == nil {
		h.stage.sums.Store(staged, p.sum)
	}
	return staged, err
}

// Download reads a large file as root, compressed on a slow link. The caller compares the checksum.
func (h *Host) Download(ctx context.Context, file string, to io.Writer) error {
	return h.ReadOutput(ctx, "read "+file, []string{"cat", file}, func(content io.Reader) error {
		_, err := io.Copy(to, content)
		return err
	})
}

// ReadOutput is Download for what a program prints. If the program fails, the output is incomplete and no error says so.
func (h *Host) ReadOutput(ctx context.Context, label string, command []string, read func(io.Reader) error) error {
	c := Command{Label: label, Script: `exec "$@"`, Args: command}
	if h.Slow() {
		c.Script = `"$@" | gzip -c`
	}
	process, err := h.Start(c)
	if err != nil {
		return err
	}
	defer process.Close() //nolint:errcheck // it has only read
	ctx, watch, stop := h.watchTransfer(ctx)
	defer stop()
	// A pipe can be closed while sshd keeps the session of a process that waits for a disk.
	received, receiving := io.Pipe()
	context.AfterFunc(ctx, func() { _ = receiving.CloseWithError(ctx.Err()) })
	go func() {
		_, err := io.Copy(receiving, process.Stdout)
		_ = receiving.CloseWithError(err)
	}()
	content := watch.reading(received, func() int64 { return 0 })
	if h.Slow() {
		content, err = gzip.NewReader(content)
	}
	if err == nil {
		err = read(content)
	}
	if err != nil {
		return h.commandError(ctx, c, err, "", "")
	}
	return nil
}
