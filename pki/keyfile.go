package pki

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// sealedSuffix follows the name of a key that is encrypted for the recipients. The name differs so
// that git can ignore every key that is not, whichever program has written it.
const sealedSuffix = ".age"

func isKey(name string) bool { return filepath.Ext(name) == ".key" }

// forms returns the names that a file can have on disk. If several exist, the last one is used.
func forms(name string) []string {
	if isKey(name) {
		return []string{name, name + sealedSuffix}
	}
	return []string{name}
}

// read returns the content of a file. A key is decrypted if it is encrypted for the recipients.
func (d directory) read(name string) ([]byte, error) {
	text, err := d.readFile(name) // first: the run for another cluster may be encrypting the key
	if isKey(name) {
		sealed, err := d.readFile(name + sealedSuffix)
		if err == nil {
			return d.ring.open(d.path(name+sealedSuffix), withUnixLines(sealed))
		}
		if !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	if list, _ := d.readFile(caRecipients); strings.HasPrefix(string(list), listPrefix) {
		text = withUnixLines(text) // every checkout must install the same bytes
	}
	return text, err
}

// write replaces the content of a file. A key is encrypted if the directory has recipients.
func (d directory) write(name string, content []byte, mode fs.FileMode) error {
	if !isKey(name) {
		return d.writeFile(name, content, mode)
	}
	to, err := d.newReaders()
	if err != nil {
		return err
	}
	if isVersion(name) { // nobody who has left can read a new version
		return d.writeKey(name, content, to, nil)
	}
	return d.writeKey(name, content, to, d.former(nil))
}

// writeKey writes a key for recipients, or for none without encryption, and then removes its other form.
func (d directory) writeKey(name string, key []byte, to recipients, former []formerRecipient) (err error) {
	other := name + sealedSuffix
	if len(to) > 0 {
		name, other = other, name
		if key, err = to.seal(key, former); err != nil {
			return err
		}
	}
	if err := d.writeFile(name, key, secretMode); err != nil {
		return err
	}
	return d.removeFile(other)
}

// remove removes a file, which need not be there.
func (d directory) remove(name string) error {
	for _, file := range forms(name) {
		if err := d.removeFile(file); err != nil {
			return err
		}
	}
	return nil
}

// rename gives a file another name, replacing what has it.
func (d directory) rename(from, to string) error {
	for _, file := range forms(from) {
		if err := d.renameFile(file, to+strings.TrimPrefix(file, from)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

func (d directory) exists(name string) (bool, error) {
	for _, file := range forms(name) {
		if _, err := os.Lstat(d.path(file)); !errors.Is(err, fs.ErrNotExist) {
			return err == nil, err
		}
	}
	return false, nil
}

// has reports whether exactly this file exists, in no other form.
func (d directory) has(file string) bool {
	_, err := os.Lstat(d.path(file))
	return err == nil
}

// keys lists the private keys that muster has written, in whichever form, also those of former
// hosts. Other files may be the user's identity itself, which must stay as it is.
func (d directory) keys() []string {
	var names []string
	for _, stem := range []string{healthcheckClient, apiserverEtcdClient, nextClient, retiredClient, hostsDir + "/*/*", clientsDir + "/*", namelessDir + "/*", monitoring().path} {
		names = append(names, stem+".key")
	}
	return slices.Concat(d.matching(append(names, caKey, nextKey, retiredKey, archiveDir+"/ca-*.key")...), d.allVersions())
}

// matching lists the keys whose names fit a pattern, in whichever form.
func (d directory) matching(patterns ...string) (found []string) {
	for _, pattern := range patterns {
		for _, form := range forms(pattern) {
			files, _ := fs.Glob(os.DirFS(d.root), form) // the patterns are valid
			for _, file := range files {
				if name := strings.TrimSuffix(file, sealedSuffix); !slices.Contains(found, name) {
					found = append(found, name)
				}
			}
		}
	}
	return found
}

// sealedKeys lists those that are encrypted for recipients.
func (d directory) sealedKeys() []string {
	return slices.DeleteFunc(d.keys(), func(name string) bool { return !d.has(name + sealedSuffix) })
}
