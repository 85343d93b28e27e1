package remote

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"strconv"
	"strings"
	"sync"
	"time"
)

// File is the place of a file on a host, with its owner and mode.
type File struct {
	Path  string
	Mode  fs.FileMode // permission bits
	Owner string
	Group string
	// Check is a shell command that must accept the complete new file, whose
	// path is in $new, before it replaces the old one. Empty for none.
	Check string
}

func (f File) args(sum string) []string {
	return []string{f.Path, fmt.Sprintf("%04o", f.Mode.Perm()), f.Owner + ":" + f.Group, sum}
}

// ChecksumFunction defines the shell function checksum, which prints what sha256sum prints. openssl
// needs a third of the time for large files, because it uses the processor's instructions for SHA-256.
const ChecksumFunction = `checksum() {
	case $(openssl dgst -sha256 -r /dev/null 2>/dev/null) in
	e3b0c44298fc1c149afb*) openssl dgst -sha256 -r "$@" ;;
	*) sha256sum -- "$@" ;;
	esac
}
`

// installScript replaces $1 by the output of the command %s. The new file is written
// beside the old one, checked, flushed to disk and renamed, so that $1 is complete at
// any time. The file of an interrupted run has the same name and is overwritten. The
// name has the suffix of $1, because systemd-analyze needs it.
const installScript = `set -eu
umask 077
target=$1 mode=$2 owner=$3 want=$4
dir=${target%%/*}
new=$dir/.muster-new-${target##*/}
trap 'rm -f "$new"' EXIT
%s > "$new"
got=$(%s < "$new")
got=${got%%%% *}
if [ "$got" != "$want" ]; then
	echo "$target: sha256 is $got after the transfer, not $want" >&2
	exit 1
fi
chown "$owner" "$new"
chmod "$mode" "$new"
sync "$new"
%s
mv -fT "$new" "$target"
trap - EXIT
sync "$dir"
`

// WriteFile writes a small file, such as a certificate or a unit. The content is sent
// on standard input and appears in no argument list.
func (h *Host) WriteFile(ctx context.Context, f File, content []byte) error {
	sum := sha256.Sum256(content)
	return h.WriteFrom(ctx, f, hex.EncodeToString(sum[:]), bytes.NewReader(content))
}

// WriteFrom is WriteFile for content of any size with a known SHA-256, in
// hexadecimal. It reads the content once.
func (h *Host) WriteFrom(ctx context.Context, f File, sum string, content io.Reader) error {
	_, err := h.Run(ctx, Command{
		Label:  "write " + f.Path,
		Script: fmt.Sprintf(installScript, "cat", "sha256sum", f.Check),
		Args:   f.args(sum),
		Stdin:  content,
	})
	return err
}

// installTogetherScript is installScript for several small files, whose contents
// follow each other on standard input. All of them are complete on the disk before the
// first one is renamed. The arguments are path, mode, owner, hash and size of each.
// It uses dd, because head of busybox and uutils reads more than it prints.
const installTogetherScript = `set -eu
umask 077
new_of() { new=${1%/*}/.muster-new-${1##*/}; }
discard() {
	while [ $# -gt 0 ]; do
		new_of "$1"
		rm -f "$new"
		shift 5
	done
}
receive() {
	while [ $# -gt 0 ]; do
		new_of "$1"
		said=$(dd bs=1 count="$5" 2>&1 > "$new") || { echo "$said" >&2; return 1; }
		got=$(sha256sum < "$new")
		got=${got%% *}
		if [ "$got" != "$4" ]; then
			echo "$1: sha256 is $got after the transfer, not $4" >&2
			return 1
		fi
		chown "$3" "$new" && chmod "$2" "$new" && sync "$new" || return 1
		shift 5
	done
}
replace() {
	while [ $# -gt 0 ]; do
		new_of "$1"
		mv -fT "$new" "$1"
		shift 5
	done
}
flush() {
	while [ $# -gt 0 ]; do
		sync "${1%/*}"
		shift 5
	done
}
if ! receive "$@"; then
	discard "$@"
	exit 1
fi
replace "$@"
flush "$@"
`

// WriteTogether writes small files that belong together, such as a certificate and its
// key. Except in the moment between two renames, all are old or all are new. File.Check
// is not used.
func (h *Host) WriteTogether(ctx context.Context, files []File, contents [][]byte) error {
	var names, args []string
	for i, f := range files {
		sum := sha256.Sum256(contents[i])
		names = append(names, f.Path)
		args = append(append(args, f.args(hex.EncodeToString(sum[:]))...), strconv.Itoa(len(contents[i])))
	}
	_, err := h.Run(ctx, Command{
		Label:  "write " + strings.Join(names, " and "),
		Script: installTogetherScript,
		Args:   args,
		Stdin:  bytes.NewReader(bytes.Join(contents, nil)),
	})
	return err
}

// stage is a directory of the login user for uploads. The first upload creates it. A
// process on the host holds its lock, so that other runs of muster do not remove it.
type stage struct {
	once   sync.Once
	dir    string
	holder *Process
	err    error
}

// stageScript removes the directories of interrupted runs, creates one that only the
// login user can write to, prints its path and holds it until standard input ends.
// Another run can remove a new directory before it is locked; then there is another
// attempt.
const stageScript = `umask 077
command -v flock >/dev/null || { echo "flock is not installed"; exit 1; }
for old in /var/tmp/muster-upload.* "$HOME"/.muster-upload.*; do
	flock -n "$old/lock" rm -rf "$old" 2>/dev/null
done
for attempt in 1 2 3 4 5 6 7 8 9 10; do
	dir=$(mktemp -d /var/tmp/muster-upload.XXXXXX 2>/dev/null || mktemp -d "$HOME/.muster-upload.XXXXXX" 2>&1) || { echo "$dir"; exit 1; }
	flock "$dir/lock" sh -c '[ -e "$1/lock" ] || exit 1; echo "$1"; cat >/dev/null; rm -rf "$1"' muster "$dir" 2>/dev/null && exit
done
echo "other runs of muster removed it 10 times"
exit 1`

func (s *stage) make(ctx context.Context, h *Host) (string, error) {
	s.once.Do(func() {
		c := Command{Label: "create the upload directory", Script: stageScript, AsLogin: true}
		if s.holder, s.err = h.Start(c); s.err != nil {
			return
		}
		stop := context.AfterFunc(ctx, func() { _ = s.holder.Close() })
		line, err := bufio.NewReader(s.holder.Stdout).ReadString('\n')
		if line = strings.TrimSpace(line); !stop() || err != nil || !path.IsAbs(line) {
			s.err = h.commandError(ctx, c, cmp.Or(err, errNoDirectory), line, "")
			return
		}
		s.dir = line
	})
	return s.dir, s.err
}

var errNoDirectory = errors.New("neither /var/tmp nor the home directory can be used")

func (s *stage) remove(h *Host) {
	if s.holder == nil {
		return
	}
	if err := s.holder.Close(); err != nil {
		h.log.Debug("upload directory not removed", "directory", s.dir, "error", err)
	}
}

// compressBelow is the speed, in bytes per second, below which the rest of an upload is
// compressed. At twice that speed, compression takes longer than it saves.
const compressBelow = 16 << 20

// probeSize is the number of bytes that are sent uncompressed to measure the speed.
const probeSize = 1 << 20

// readWhole and readPacked print the content of the staged file $5. For readPacked, all
// but its beginning is compressed, in a second file.
const (
	readWhole  = `cat "$5"`
	readPacked = `{ cat "$5"; gzip -dc < "$5.gz"; }`
)

// Upload writes a large file. The login user receives it in a directory of its own, and
// root installs it as WriteFile does: through sudo, which copies every byte, the transfer
// would be slower. Progress, if not nil, is called with the bytes sent and their total.
func (h *Host) Upload(ctx context.Context, f File, p *Payload, progress func(sent, total int64)) error {
	return h.upload(ctx, f, p, compressBelow, progress)
}

func (h *Host) upload(ctx context.Context, f File, p *Payload, compressBelow float64, progress func(sent, total int64)) error {
	dir, err := h.stage.make(ctx, h)
	if err != nil {
		return err
	}
	begin := time.Now()
	staged := path.Join(dir, path.Base(f.Path))
	read, err := h.send(ctx, f, p, staged, compressBelow, progress)
	if err != nil {
		return err
	}
	h.log.Debug("sent", "file", f.Path, "elapsed", time.Since(begin), "unpack", read)
	_, err = h.Run(ctx, Command{
		Label:     "install " + f.Path,
		Functions: ChecksumFunction,
		Script:    fmt.Sprintf(installScript, read, "checksum", f.Check) + `rm -f "$5" "$5.gz"`,
		Args:      append(f.args(p.sum), staged),
	})
	return err
}

// send writes the payload to staged and returns the command that prints it. On a slow
// link, all but the beginning is compressed.
func (h *Host) send(ctx context.Context, f File, p *Payload, staged string, compressBelow float64, progress func(sent, total int64)) (read string, err error) {
	write := func(script string, content io.Reader) error {
		_, err := h.Run(ctx, Command{Label: "upload " + f.Path, Script: script, Args: []string{staged}, Stdin: content, AsLogin: true})
		return err
	}
	probe := p.content[:min(len(p.content), probeSize)]
	begin := time.Now()
	if err := write(`cat > "$1"`, bytes.NewReader(probe)); err != nil {
		return "", err
	}
	rest, store, read := p.content[len(probe):], `cat >> "$1"`, readWhole
	if len(rest) == 0 {
		return read, nil
	}
	if speed := float64(len(probe)) / time.Since(begin).Seconds(); speed < compressBelow {
		if rest, err = p.packedRest(); err != nil {
			return "", fmt.Errorf("compress: %w", err)
		}
		store, read = `cat > "$1.gz"`, readPacked
	}
	return read, write(store, &countingReader{
		Reader: bytes.NewReader(rest), sent: int64(len(probe)), total: int64(len(probe) + len(rest)), report: progress,
	})
}

// countingReader reports progress.
type countingReader struct {
	io.Reader
	sent, total int64
	report      func(sent, total int64)
}

func (c *countingReader) Read(p []byte) (int, error) {
	n, err := c.Reader.Read(p)
	c.sent += int64(n)
	if c.report != nil {
		c.report(c.sent, c.total)
	}
	return n, err
}
