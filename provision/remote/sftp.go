package remote

import (
	"bufio"
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"

	"github.com/pkg/sftp"
	"golang.org/x/crypto/ssh"

	"muster/provision/hint"
	"muster/templates/shellword"
)

// sftpScript fills the file $1 with what an SFTP client writes, after the command $2 has unpacked it. It
// prints where the client has to write, as a kind and a path, and ends with its input:
//
//   - file: sftp-server is on the input and output of the script, and writes $1 itself.
//   - pipe: the same, but it writes to a named pipe that $2 reads. The host then unpacks while it
//     receives, and needs no room for a second copy.
//   - subsystem: neither PATH nor the directories $4 have sftp-server. The pipe belongs to the user $3, if any.
//
// The script holds the pipe open, so that $2 ends even if no client comes. It does so as the standard error of
// serve, because the shell of simulated hosts has no further descriptors. After a failure drain waits for a
// byte, because the server would wait for ever to open a pipe that nobody reads. An empty file is that of
// a client that has given up.
//
//go:embed scripts/sftp.sh
var sftpScript string

const (
	// sftpDirs are where distributions install sftp-server.
	sftpDirs = "/usr/lib/openssh:/usr/libexec/openssh:/usr/lib/ssh:/usr/libexec/ssh:/usr/libexec:/usr/lib/misc:/usr/lib64/misc"
	// Every server accepts smallPacket. largePacket is the limit of OpenSSH, and needs a fifth less CPU time.
	smallPacket, largePacket = 32 << 10, 255 << 10
	// writesUnderway small packets are twice the window of sshd, so that only the window limits a far transfer.
	writesUnderway = 128
)

// errNoSFTP is wrapped if SFTP has taken nothing of the content, so that the command can still carry it.
var errNoSFTP = errors.New("SFTP is not available")

// bySFTP runs a command of transfer, and writes the content to the SFTP server of the host meanwhile.
func (h *Host) bySFTP(ctx context.Context, c Command, unpack string, content *bufio.Reader) error {
	if _, err := content.Peek(1); err != nil {
		return fmt.Errorf("%w without content: %w", errNoSFTP, err)
	}
	var login string
	if !c.AsLogin && !h.privilege.Root {
		login = h.privilege.User
	}
	c.Functions += fmt.Sprintf("content() (\nset -- \"$1\" %s\n%s)\n", shellword.Script(unpack, login, h.sftpDirs), sftpScript)
	answers, stdout := io.Pipe()
	written := make(chan error, 1)
	c.Stdout = stdout
	c.feed = func(stdin io.WriteCloser) {
		requests := closedOnce{stdin, sync.OnceValue(stdin.Close)}
		written <- h.writeSFTP(ctx, bufio.NewReader(answers), requests, content)
		_, _ = requests.Close(), answers.Close() // the command reports a lost connection
	}
	result, ran := h.Run(ctx, c)
	_ = stdout.Close() // a pipe has no errors
	failed := &CommandError{Stderr: result.Stderr}
	if errors.As(ran, &failed) && strings.Contains(failed.Stdout, "\x00") {
		failed.Stdout = "" // the answers of the server are no message
	}
	if failed.Err != nil {
		return ran
	}
	select {
	case err := <-written:
		return h.sftpOutcome(ctx, c, err, ran, failed.Stderr)
	case <-ctx.Done(): // the subsystem waits for a disk
		return cmp.Or[error](ran, h.commandError(ctx, c, ctx.Err(), "", ""))
	}
}

// closedOnce is the input of a session, which the SFTP client also closes.
type closedOnce struct {
	io.Writer
	close func() error
}

func (c closedOnce) Close() error { return c.close() }

// sftpOutcome chooses between the errors of the client and of the command. One is mostly the result of the other.
func (h *Host) sftpOutcome(ctx context.Context, c Command, written, ran error, stderr string) error {
	switch {
	case written == nil:
		return ran
	case errors.Is(written, errNoSFTP):
		return written
	case errors.As(written, new(*sftp.StatusError)):
		// The protocol has no code for a full disk. The server prints the cause for each write that was underway.
		cause, _, _ := strings.Cut(strings.TrimSpace(stderr), "\n")
		failed := h.commandError(ctx, c, errors.New("the SFTP server cannot write the file"), "", cause)
		if strings.Contains(cause, diskFull) {
			return hint.Add(failed, "free disk space on "+h.name)
		}
		return hint.Add(failed, "check the disks of "+h.name+" and their free space, then run the same command again")
	case ran != nil && (errors.Is(written, sftp.ErrSSHFxConnectionLost) || errors.Is(written, io.EOF)):
		return ran
	}
	return h.commandError(ctx, c, written, "", "")
}

// writeSFTP is the counterpart of sftpScript.
func (h *Host) writeSFTP(ctx context.Context, answers *bufio.Reader, requests io.WriteCloser, content *bufio.Reader) error {
	place, err := answers.ReadString(0)
	if err != nil {
		return fmt.Errorf("%w: the host has no place for it", errNoSFTP)
	}
	var file *sftp.File
	kind, path, _ := strings.Cut(strings.TrimSuffix(place, "\x00"), " ")
	switch kind {
	case "file":
		file, err = openSFTP(answers, requests, path, os.O_WRONLY, largePacket)
	case "pipe":
		file, err = openSFTP(answers, requests, path, toPipe, smallPacket)
	default:
		var session *ssh.Session
		// A further login is not worth it: it may ask for a second factor.
		if session, err = h.conns.onExisting(); err == nil {
			defer session.Close() //nolint:errcheck // the command verifies the file
			file, err = h.openSubsystem(ctx, session, path, content)
		}
	}
	if err != nil {
		h.refusesSFTP.Store(true)
		return fmt.Errorf("%w: %w", errNoSFTP, err)
	}
	// The file stays open, which saves a round trip: the server closes it when its input ends.
	if _, err = file.ReadFromWithConcurrency(content, writesUnderway); err != nil && kind == "file" {
		_ = file.Truncate(0) // later writes may have succeeded, and File.Check may look only at the end
	}
	return err
}

// toPipe are the flags for a named pipe. OpenSSH does not seek in a file that is appended to, and writes in the order of the requests.
const toPipe = os.O_WRONLY | os.O_APPEND

// openSFTP opens a file that exists. A server that is chrooted or read-only therefore fails here.
func openSFTP(answers io.Reader, requests io.WriteCloser, path string, flags, packet int) (*sftp.File, error) {
	client, err := sftp.NewClientPipe(answers, requests,
		sftp.UseConcurrentWrites(true), sftp.MaxConcurrentRequestsPerFile(writesUnderway), sftp.MaxPacketUnchecked(packet))
	if err != nil {
		return nil, err
	}
	return client.OpenFile(path, flags)
}

// openSubsystem opens a named pipe through the subsystem of sshd, which can be any program. The first byte of the content
// shows whether it can write to a pipe.
func (h *Host) openSubsystem(ctx context.Context, session *ssh.Session, path string, content *bufio.Reader) (*sftp.File, error) {
	requests, errIn := session.StdinPipe()
	answers, errOut := session.StdoutPipe()
	peeked, errPeek := content.Peek(1)
	if err := errors.Join(errIn, errOut, errPeek); err != nil {
		return nil, err
	}
	var file *sftp.File
	first, opened := peeked[0], make(chan error, 1)
	go func() {
		err := session.RequestSubsystem("sftp")
		if err == nil {
			file, err = openSFTP(answers, requests, path, toPipe, smallPacket)
		}
		if err == nil {
			_, err = file.Write([]byte{first})
		}
		opened <- err
	}()
	ctx, cancel := context.WithTimeout(ctx, h.Limit(h.stallLimit)/4) // the command needs the rest of the limit
	defer cancel()
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case err := <-opened:
		if err == nil {
			_, err = content.Discard(1)
		}
		return file, err
	}
}
