package snapshot

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"filippo.io/age"

	"muster/pki/userkey"
	"muster/provision/base/durable"
	"muster/provision/base/meter"
	"muster/provision/base/scratch"
	"muster/provision/hint"
	"muster/templates/shellword"
)

// EncryptedSuffix ends the name of a snapshot that is encrypted with age.
const EncryptedSuffix = ".age"

// Encrypt replaces a snapshot without a manifest by an encrypted one, and returns its path.
// Without a recipient it does nothing. After an error the snapshot is still at the returned path.
func Encrypt(ctx context.Context, file, recipient string) (string, error) {
	if recipient == "" {
		return file, nil
	}
	if _, err := encrypt(ctx, file, file+EncryptedSuffix, recipient); err != nil {
		return file, err
	}
	return file + EncryptedSuffix, os.Remove(file)
}

// encrypt returns the size of the new file, which appears when it is complete and on disk.
func encrypt(ctx context.Context, from, to, recipient string) (size int64, err error) {
	key, err := userkey.ParseRecipients(recipient)
	if err != nil {
		return 0, hint.Add(fmt.Errorf("the recipient %w", err), "use public keys that age-keygen prints: age1...")
	}
	plain, err := os.Open(from)
	if err != nil {
		return 0, err
	}
	defer plain.Close()
	content, err := age.EncryptReader(untilDone{ctx, plain}, key)
	if err != nil {
		return 0, err
	}
	part := from + EncryptedSuffix + partSuffix
	if size, err = writeFile(part, content); err == nil {
		err = os.Rename(part, to)
	}
	if err != nil {
		return 0, errors.Join(fmt.Errorf("encrypt the snapshot: %w", err), os.RemoveAll(part))
	}
	return size, durable.SyncDir(filepath.Dir(to))
}

func writeFile(path string, content io.Reader) (int64, error) {
	out, err := os.OpenFile(path, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, fileMode)
	if err != nil {
		return 0, err
	}
	size, err := io.Copy(out, content)
	return size, errors.Join(err, out.Sync(), out.Close())
}

// IsEncrypted reports whether a file can be read, and begins as an encrypted one does.
func IsEncrypted(file string) bool {
	in, err := os.Open(file)
	if err != nil {
		return false
	}
	defer in.Close()
	head := make([]byte, len(ageHeader))
	n, _ := in.ReadAt(head, 0) // a shorter file is not encrypted
	return string(head[:n]) == ageHeader
}

// Decrypted returns a file with the unencrypted snapshot. For an encrypted snapshot that is a
// temporary file, which remove deletes; any other file is returned as it is.
func Decrypted(ctx context.Context, file, identityFile string) (plain string, remove func(), err error) {
	if !IsEncrypted(file) { // Check reports a file that cannot be read
		return file, func() {}, nil
	}
	in, err := os.Open(file)
	if err != nil {
		return "", nil, err
	}
	defer in.Close()
	identities, err := readIdentities(file, identityFile)
	if err != nil {
		return "", nil, err
	}
	content, err := age.Decrypt(untilDone{ctx, in}, identities...)
	if hint.Of(err) != "" {
		return "", nil, fmt.Errorf("decrypt %s: %w", file, err)
	}
	if err != nil {
		return "", nil, hint.Add(fmt.Errorf("decrypt %s: %w", file, err),
			"pass the identity of a recipient that the inventory had when the snapshot was saved")
	}
	info, err := in.Stat()
	if err != nil {
		return "", nil, err
	}
	content = io.TeeReader(content, &meter.Counter{Total: info.Size(), Tell: meter.Begin(ctx, "decrypting the snapshot")})
	if plain, remove, err = scratch.TempFile("muster-decrypted-", info.Size()); err != nil {
		return "", nil, err
	}
	if _, err := writeFile(plain, content); err != nil {
		remove()
		return "", nil, fmt.Errorf("decrypt %s: %w", file, err)
	}
	return plain, remove, nil
}

const ageHeader = "age-encryption.org/"

func readIdentities(snapshot, file string) ([]age.Identity, error) {
	const fix = "pass the file that age-keygen has written with --identity"
	if file == "" {
		return nil, hint.Add(fmt.Errorf("%s is encrypted with age", snapshot), fix)
	}
	identity, err := userkey.ReadIdentity(file, userkey.AskPassphrase)
	if err != nil {
		return nil, hint.Add(err, fix)
	}
	return []age.Identity{identity}, nil
}

// RestoreCommand returns the arguments of muster that restore a snapshot.
func RestoreCommand(file string) string {
	command := shellword.Join("restore", file)
	if strings.HasSuffix(file, EncryptedSuffix) {
		command += " --identity IDENTITY-FILE"
	}
	return command
}
