package simulated

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync"

	securejoin "github.com/cyphar/filepath-securejoin"
)

// owner is the owner of a file.
type owner struct {
	User  string `json:"user"`
	Group string `json:"group"`
}

var rootOwner = owner{User: "root", Group: "root"}

// tree is the file system of a host, with its files below root. Symbolic links are
// resolved as if root were "/". Owners are in a table by path. Files without an
// entry belong to root.
type tree struct {
	root   string
	table  string // file with the owners
	faults *faultBox

	mu     sync.Mutex
	owners map[string]owner
}

func openTree(root, table string, faults *faultBox) (*tree, error) {
	t := &tree{root: root, table: table, faults: faults, owners: map[string]owner{}}
	data, err := os.ReadFile(table)
	if errors.Is(err, fs.ErrNotExist) {
		return t, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the table of file owners: %w", err)
	}
	if err := json.Unmarshal(data, &t.owners); err != nil {
		return nil, fmt.Errorf("read the table of file owners %s: %w", table, err)
	}
	return t, nil
}

// real returns the path on the machine of a path on the host, with every
// symbolic link in it resolved.
func (t *tree) real(name string) (string, error) {
	return securejoin.SecureJoin(t.root, name)
}

// entry is real without following a link in the last component.
func (t *tree) entry(name string) (string, error) {
	name = path.Clean("/" + name)
	if name == "/" {
		return t.root, nil
	}
	dir, err := t.real(path.Dir(name))
	if err != nil {
		return "", err
	}
	return filepath.Join(dir, path.Base(name)), nil
}

// virtual is the inverse of real.
func (t *tree) virtual(realPath string) string {
	return path.Clean("/" + strings.TrimPrefix(realPath, t.root))
}

func (t *tree) ownerOf(realPath string) owner {
	t.mu.Lock()
	defer t.mu.Unlock()
	if o, ok := t.owners[t.virtual(realPath)]; ok {
		return o
	}
	return rootOwner
}

func (t *tree) setOwner(realPath string, o owner) error {
	return t.changeOwners(func(owners map[string]owner) bool {
		name := t.virtual(realPath)
		before, had := owners[name]
		if o == rootOwner {
			delete(owners, name)
			return had
		}
		owners[name] = o
		return before != o
	})
}

// forget removes the owners of a path and of everything below it.
func (t *tree) forget(realPath string) error {
	return t.changeOwners(func(owners map[string]owner) (changed bool) {
		name := t.virtual(realPath)
		for p := range owners {
			if p == name || strings.HasPrefix(p, name+"/") {
				delete(owners, p)
				changed = true
			}
		}
		return changed
	})
}

// moved updates the owners after a path was renamed.
func (t *tree) moved(from, to string) error {
	return t.changeOwners(func(owners map[string]owner) (changed bool) {
		old, now := t.virtual(from), t.virtual(to)
		changed = owners[now] != owner{}
		delete(owners, now)
		for p, o := range owners {
			if p == old || strings.HasPrefix(p, old+"/") {
				delete(owners, p)
				owners[now+strings.TrimPrefix(p, old)] = o
				changed = true
			}
		}
		return changed
	})
}

// changeOwners saves the table if change reports a change.
func (t *tree) changeOwners(change func(map[string]owner) bool) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !change(t.owners) {
		return nil
	}
	data, err := json.MarshalIndent(t.owners, "", "  ")
	if err != nil {
		return fmt.Errorf("encode the table of file owners: %w", err)
	}
	if err := replaceFile(t.table, data); err != nil {
		return fmt.Errorf("save the table of file owners: %w", err)
	}
	return nil
}

// mapArgument replaces a path on the host in an argument, such as "/etc/x",
// "--flag=/etc/x" and "file:///etc/x", by the path on this machine. The first
// component must exist on the host: "/registry/pods" is a key.
func (t *tree) mapArgument(arg string) string {
	prefix, name := "", arg
	if i := strings.Index(arg, "="); i >= 0 && !strings.HasPrefix(arg, "/") {
		prefix, name = arg[:i+1], arg[i+1:]
	}
	if rest, ok := strings.CutPrefix(name, "file://"); ok {
		prefix, name = prefix+"file://", rest
	}
	if !strings.HasPrefix(name, "/") {
		return arg
	}
	first, _, _ := strings.Cut(name[1:], "/")
	if _, err := os.Lstat(filepath.Join(t.root, first)); first == "" || err != nil {
		return arg
	}
	p, err := t.real(name)
	if err != nil {
		return arg
	}
	return prefix + p
}

// put writes a file that belongs to root.
func (t *tree) put(name, content string) error {
	p, err := t.real(name)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(p), 0o755); err != nil {
		return err
	}
	return os.WriteFile(p, []byte(content), 0o644)
}
