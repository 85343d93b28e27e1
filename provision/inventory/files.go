package inventory

import (
	"io/fs"
	"os"
	"path/filepath"

	"muster/pki/pemfile"
)

// checkPKIFiles warns of files that muster cannot read: the CA, and all certificates if
// another CA signs them. Not every command needs them.
func (d *document) checkPKIFiles(p PKI) {
	files := []string{filepath.Join(p.Dir, "ca.crt"), filepath.Join(p.Dir, "ca.key")}
	if p.External {
		files = nil
		_ = filepath.WalkDir(p.Dir, func(path string, e fs.DirEntry, err error) error { // it need not exist
			if ext := filepath.Ext(path); err == nil && e.Type().IsRegular() && (ext == ".crt" || ext == ".key") {
				files = append(files, path)
			}
			return nil
		})
	}
	for _, path := range files {
		text, err := os.ReadFile(path)
		if err != nil {
			continue // the command that needs it reports it
		}
		if cause, hint := pemfile.Fault(path, text); cause != "" {
			d.warn("pki.dir", path+" "+cause, hint)
		}
	}
}
