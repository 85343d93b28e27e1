package credentials

import (
	"maps"
	"os"
	"slices"
	"sync"

	"muster/provision/base/scratch"
)

// PipeCopies lets a command, and the programs that it starts, read an identity from a pipe more than once.
type PipeCopies struct {
	mu      sync.Mutex
	paths   map[string]string
	removes []func()
}

// Path returns the path of a copy if the file is a pipe. After an error it returns the file, whose
// reader then reports the problem.
func (c *PipeCopies) Path(file string) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if copied, ok := c.paths[file]; ok {
		return copied
	}
	if info, err := os.Stat(file); err != nil || info.Mode()&os.ModeNamedPipe == 0 {
		return file
	}
	copied, remove, err := scratch.Secret()
	if err != nil {
		return file
	}
	c.removes = append(c.removes, remove)
	if content, err := os.ReadFile(file); err != nil || os.WriteFile(copied, content, 0o600) != nil {
		return file
	}
	if c.paths == nil {
		c.paths = map[string]string{}
	}
	c.paths[file] = copied
	return copied
}

// Reusable returns the path of an identity for a printed command, or a placeholder if there is none
// that outlives this command.
func (c *PipeCopies) Reusable(file string) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if file == "" || c.paths[file] != "" || slices.Contains(slices.Collect(maps.Values(c.paths)), file) {
		return "IDENTITY-FILE"
	}
	return file
}

func (c *PipeCopies) close() {
	for _, remove := range c.removes {
		remove()
	}
}
