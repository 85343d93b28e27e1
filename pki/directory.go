package pki

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"muster/templates/shellword"
)

const (
	secretMode fs.FileMode = 0o600
	publicMode fs.FileMode = 0o644
	dirMode    fs.FileMode = 0o700
)

// directory is the place certificates are kept in. Paths given to its methods
// are relative to it.
type directory struct {
	root       string
	checkpoint func(step string) error
	ring       *keyring
	lookOnly   bool // nothing is changed, not even a mode
}

func (d directory) path(name string) string { return filepath.Join(d.root, name) }

// checkContent refuses a directory that is full of other things, because its mode would change.
func (d directory) checkContent() (hasCA bool, err error) {
	entries, err := os.ReadDir(d.root)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, fmt.Errorf("open the certificate directory: %w", err)
	}
	hasRequests := d.has(healthcheckClient + ".csr") // they need no CA
	if !d.has(caCert) && d.has(cfsslCert) && !hasRequests {
		return false, &Error{fmt.Errorf("use the CA in %s: it has %s, but no %s", d.root, cfsslCert, caCert), d.renameHint()}
	}
	hasCA = slices.ContainsFunc(entries, func(e os.DirEntry) bool { return e.Name() == caCert || slices.Contains(forms(caKey), e.Name()) })
	foreign := slices.IndexFunc(entries, func(e os.DirEntry) bool { return !tidy(e) })
	if !hasCA && foreign >= 0 && !hasRequests {
		return false, &Error{
			err:  fmt.Errorf("store certificates in %s: it contains %s, but no CA", d.root, entries[foreign].Name()),
			hint: "set pki.dir to a directory that is used for nothing else, or name the files of your CA ca.crt and ca.key",
		}
	}
	return hasCA, nil
}

// The names that cfssl gives to the files of a CA.
const cfsslCert, cfsslKey = "ca.pem", "ca-key.pem"

// renameHint is empty unless a file of the CA has only the name of cfssl.
func (d directory) renameHint() string {
	var commands []string
	for _, names := range [][2]string{{cfsslCert, caCert}, {cfsslKey, caKey}} {
		if d.has(names[0]) && !d.has(names[1]) {
			commands = append(commands, shellword.Join("mv", d.path(names[0]), d.path(names[1])))
		}
	}
	if len(commands) == 0 {
		return ""
	}
	return "give the CA the names that muster reads: " + strings.Join(commands, " && ")
}

// open creates the directory, or checks that an existing one is ours to use.
func (d directory) open() error {
	hasCA, err := d.checkContent()
	if err != nil {
		return err
	}
	if err := os.MkdirAll(d.root, dirMode); err != nil {
		return fmt.Errorf("create the certificate directory: %w", err)
	}
	if err := os.Chmod(d.root, dirMode); err != nil {
		return fmt.Errorf("restrict access to the certificate directory: %w", err)
	}
	if err := d.keepKeysOutOfGit(hasCA); err != nil {
		return fmt.Errorf("keep the certificate directory out of git: %w", err)
	}
	// The folder tells the certificates of an interrupted first apply from those of a cluster that an earlier release has created.
	if !d.has(hostsDir) {
		if err := MakeMembersDir(d.root); err != nil {
			return fmt.Errorf("create the certificate directory: %w", err)
		}
	}
	return syncDir(filepath.Dir(d.root))
}

// readFile returns the bytes of a file. A private key that others can read is
// closed to them.
func (d directory) readFile(name string) ([]byte, error) {
	path := d.path(name)
	if isKey(name) && !d.lookOnly {
		info, err := os.Stat(path)
		if err != nil {
			return nil, err
		}
		if info.Mode().Perm()&^secretMode != 0 {
			if err := os.Chmod(path, secretMode); err != nil {
				return nil, err
			}
		}
	}
	return os.ReadFile(path)
}

// writeFile replaces a file so that, whatever happens, it holds either the old
// content or the new. The temporary name is fixed: what a killed run left
// there is overwritten by the run that completes its work.
func (d directory) writeFile(name string, content []byte, mode fs.FileMode) error {
	path := d.path(name)
	if err := d.makeParents(filepath.Dir(name)); err != nil {
		return err
	}
	temporary := filepath.Join(filepath.Dir(path), temporaryName(filepath.Base(path)))
	if err := writeSynced(temporary, content, mode); err != nil {
		return err
	}
	if err := d.checkpoint(name + " written"); err != nil {
		return err
	}
	if err := os.Rename(temporary, path); err != nil {
		return err
	}
	if err := d.checkpoint(name + " renamed"); err != nil {
		return err
	}
	if err := syncDir(filepath.Dir(path)); err != nil {
		return err
	}
	return d.checkpoint(name + " kept")
}

// removeFile removes a file, which need not be there.
func (d directory) removeFile(name string) error {
	err := os.Remove(d.path(name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if err := syncDir(filepath.Dir(d.path(name))); err != nil {
		return err
	}
	return d.checkpoint(name + " removed")
}

func (d directory) renameFile(from, to string) error {
	if err := os.Rename(d.path(from), d.path(to)); err != nil {
		return err
	}
	if err := syncDir(filepath.Dir(d.path(to))); err != nil {
		return err
	}
	return d.checkpoint(to + " named")
}

// makeParents makes a directory below the root that is not there yet.
func (d directory) makeParents(dir string) error {
	if dir == "." {
		return nil
	}
	if _, err := os.Stat(d.path(dir)); err == nil {
		return nil
	}
	if err := d.makeParents(filepath.Dir(dir)); err != nil {
		return err
	}
	if err := os.Mkdir(d.path(dir), dirMode); err != nil {
		return err
	}
	return syncDir(filepath.Dir(d.path(dir)))
}

func writeSynced(path string, content []byte, mode fs.FileMode) error {
	// A leftover may have another mode, which opening it would not change.
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, mode)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	return errors.Join(err, f.Sync(), f.Close())
}

func temporaryName(base string) string { return "." + base + ".tmp" }

func isTemporary(base string) bool {
	return strings.HasPrefix(base, ".") && strings.HasSuffix(base, ".tmp")
}

// syncDir writes the entries of a directory to disk.
func syncDir(path string) error {
	f, err := os.Open(path)
	if err == nil {
		err = errors.Join(f.Sync(), f.Close())
	}
	if err != nil {
		return fmt.Errorf("write the directory %s to disk: %w", path, err)
	}
	return nil
}
