package remote

import (
	"bytes"
	"context"
	"crypto/sha256"
	_ "embed"
	"encoding/hex"
	"fmt"
	"io/fs"
	"strconv"
	"strings"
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

// installScript replaces $1 by the file $new, which the command content writes. It is written
// beside the old one, checked, flushed to disk and renamed, so that $1 is complete at
// any time. The file of an interrupted run has the same name and is overwritten. The
// name has the suffix of $1, because systemd-analyze needs it. A wrong file is removed before the
// message: without a connection that ends the shell by SIGPIPE, and dash then skips its trap.
func installScript(content, hash, check string) string {
	return strings.NewReplacer("@content@", content, "@hash@", hash, "@check@", check).Replace(installSource)
}

//go:embed scripts/install.sh
var installSource string

// WriteFile writes a small file, such as a certificate or a unit. The content is sent
// on standard input and appears in no argument list.
func (h *Host) WriteFile(ctx context.Context, f File, content []byte) error {
	sum := sha256.Sum256(content)
	_, err := h.Run(ctx, Command{
		Label:  "write " + f.Path,
		Script: installScript(`cat > "$new"`, "sha256sum", f.Check),
		Args:   f.args(hex.EncodeToString(sum[:])),
		Stdin:  bytes.NewReader(content),
	})
	return err
}

// installTogetherScript is installScript for several small files, whose contents
// follow each other on standard input. All of them are complete on the disk before the
// first one is renamed. The arguments are path, mode, owner, hash and size of each.
// It uses dd, because head of busybox and uutils reads more than it prints.
//
//go:embed scripts/installtogether.sh
var installTogetherScript string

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
