package growthlimit

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"muster/kvserver/disk"
)

const format = 1

// saved outlasts a restart. Without it, a leak would get half of the remaining room after each one.
type saved struct {
	Format    int        `json:"format"`
	Quota     int64      `json:"quota"`
	Revision  int64      `json:"revision"`
	Periods   []period   `json:"periods"`
	Resources []*account `json:"resources"`
}

// Load continues with the accounts that Run has saved. Call it before any other method. A member
// can work without the file, so a failure is only logged.
func (g *Guard) Load(file string) {
	content, err := os.ReadFile(file)
	if err == nil {
		err = g.decode(content)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		g.logger.Warn("cannot read the counts of the growth limit; counting from zero", "file", file, "error", err)
	}
}

func (g *Guard) decode(content []byte) error {
	var s saved
	if err := json.Unmarshal(content, &s); err != nil {
		return err
	}
	if s.Format != format {
		return fmt.Errorf("the file has format %d, and this musterd reads format %d", s.Format, format)
	}
	if s.Quota != g.quota { // a changed quota ends all limits
		return nil
	}
	g.revision, g.counted = s.Revision, s.Revision
	g.resources = g.link(s.Resources, nil)
	for _, a := range g.resources {
		g.round += a.Round
	}
	g.periods = s.Periods
	for _, p := range g.periods {
		g.excused.Add(p.Excused)
	}
	return nil
}

func (g *Guard) link(children []*account, parent *account) []*account {
	children = slices.DeleteFunc(children, func(a *account) bool { return a == nil })
	for _, a := range children {
		g.accounts[string(a.Prefix)] = a
		a.parent, a.Children = parent, g.link(a.Children, a)
		if a.Limit != nil {
			g.limited.Add(1)
		}
	}
	return children
}

// encode returns nil if nothing is counted.
func (g *Guard) encode() ([]byte, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.accounts) == 0 {
		return nil, nil
	}
	return json.Marshal(saved{format, g.quota, g.revision, g.periods, g.resources})
}

func (g *Guard) save(file string) {
	content, err := g.encode()
	if content != nil {
		err = disk.WriteFile(vfs.Default, file, content)
	} else if err == nil {
		err = os.Remove(file)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		g.logger.Warn("cannot save the counts of the growth limit", "file", file, "error", err)
	}
}
