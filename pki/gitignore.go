package pki

import (
	"os"
	"path/filepath"
	"strings"
)

const (
	gitignore  = ".gitignore"
	ignoreAll  = "# Secrets of a cluster.\n*\n"
	ignoreKeys = "# Private keys of a cluster.\n*.key\n.*.key.tmp\n"
	// ignoreSecrets names the files that git may take: any other one may be a secret of the user.
	ignoreSecrets = `# Only certificates and encrypted keys may be committed.
*
!*/
!.gitignore
!ca.recipients
!*.crt
!*.csr
!*.key.age
`
)

// KeepOutOfGit makes git ignore everything in a directory of secrets. A .gitignore that
// has rules is not changed.
func KeepOutOfGit(dir string) error { return createGitRules(dir, ignoreAll) }

// keepKeysOutOfGit protects a directory that is about to get its first leaves or a CA key. One that
// a person has begun with a CA may have other files, which belong into git.
func (d directory) keepKeysOutOfGit(hasCA bool) error {
	switch {
	case !hasCA:
		return KeepOutOfGit(d.root)
	case !d.has(hostsDir) || !d.has(caKey) && len(d.sealedKeys()) == 0:
		return createGitRules(d.root, ignoreKeys)
	}
	return nil
}

// createGitRules also fills an empty file, which a full disk leaves.
func createGitRules(dir, rules string) error {
	name := filepath.Join(dir, gitignore)
	if info, err := os.Lstat(name); err == nil && (info.Size() > 0 || !info.Mode().IsRegular()) {
		return nil
	}
	err := os.WriteFile(name, []byte(rules), publicMode)
	if err != nil { // a part of the rules would pass for those of a person
		_ = os.Remove(name)
	}
	return err
}

func (d directory) gitRules() string {
	text, _ := d.readFile(gitignore) // it need not exist
	return string(withUnixLines(text))
}

func (d directory) admitsGit() bool { return strings.Contains(d.gitRules(), ignoreSecrets) }

// admitGit lets git take the certificates and the encrypted keys. Rules of the user stay.
func (d directory) admitGit() error {
	if d.admitsGit() {
		return nil
	}
	return d.appendGitRules(strings.Replace(d.gitRules(), ignoreAll, "", 1), ignoreSecrets)
}

func (d directory) appendGitRules(rules, more string) error {
	if rules != "" {
		rules = string(withNewline([]byte(rules)))
	}
	return d.writeFile(gitignore, []byte(rules+more), publicMode)
}

// ignoreExported makes git ignore a key that is exported into a repository.
func ignoreExported(dir, name string) error {
	d := directory{root: dir, checkpoint: func(string) error { return nil }}
	rule := "/" + name + "\n"
	if !InRepository(dir) || strings.Contains("\n"+d.gitRules(), "\n"+rule) {
		return nil
	}
	return d.appendGitRules(d.gitRules(), rule)
}

// InRepository reports whether a directory is in the work tree of a git repository.
func InRepository(dir string) bool {
	dir, err := filepath.Abs(dir)
	for ; err == nil && dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Lstat(filepath.Join(dir, ".git")); err == nil {
			return true
		}
	}
	return false
}
