package crashdisk

import (
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
)

// Crash says what a crash does to what was not synced.
type Crash int

// The kinds of a crash.
const (
	// Kill ends the process: the disk has everything that was written, except
	// the last sectors of the last write.
	Kill Crash = iota
	// PowerLoss loses everything that was not synced.
	PowerLoss
	// PartialLoss keeps some of what was not synced.
	PartialLoss
)

func (c Crash) String() string { return [...]string{"kill", "power loss", "partial loss"}[c] }

// Replay goes through a recording, change by change.
type Replay struct {
	changes []change
	at      int
	files   map[*inode]*content
	names   map[string]*inode // as of the last sync of a directory
	pending []change          // of names, since then
}

// content is what a file has had at its last sync, and what was written since.
type content struct {
	synced  []byte
	written []change
}

// Replay begins at the start of the recording.
func (r *Recorder) Replay() *Replay {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.observeLocked()
	return &Replay{changes: slices.Clone(r.changes), files: map[*inode]*content{}, names: map[string]*inode{}}
}

// Next goes on behind the next change. It returns false at the end.
func (p *Replay) Next() bool {
	if p.at == len(p.changes) {
		return false
	}
	now := p.changes[p.at]
	p.at++
	switch now.kind {
	case wrote:
		file := p.file(now.inode)
		file.written = append(file.written, now)
	case synced:
		file := p.file(now.inode)
		for _, written := range file.written {
			file.synced = put(file.synced, written.offset, written.data)
		}
		file.written = nil
	case dirSynced:
		for _, changed := range p.pending {
			p.names = apply(p.names, changed)
		}
		p.pending = nil
	default:
		p.pending = append(p.pending, now)
	}
	return true
}

// At is how many changes have been made.
func (p *Replay) At() int { return p.at }

func (p *Replay) file(node *inode) *content {
	if p.files[node] == nil {
		p.files[node] = &content{}
	}
	return p.files[node]
}

// Write writes to dir, which must be empty, what a crash at this moment leaves.
func (p *Replay) Write(dir string, crash Crash, random *rand.Rand) error {
	names, kept := maps.Clone(p.names), len(p.pending)
	switch crash {
	case PowerLoss:
		kept = 0
	case PartialLoss:
		kept = random.IntN(len(p.pending) + 1)
	}
	for _, changed := range p.pending[:kept] {
		names = apply(names, changed)
	}
	for _, path := range slices.Sorted(maps.Keys(names)) {
		to := filepath.Join(dir, path)
		if names[path].directory {
			if err := os.MkdirAll(to, 0o700); err != nil {
				return err
			}
			continue
		}
		if err := os.MkdirAll(filepath.Dir(to), 0o700); err != nil {
			return err
		}
		if err := os.WriteFile(to, p.left(names[path], crash, random), 0o600); err != nil {
			return err
		}
	}
	return nil
}

// left is the content that a crash leaves of a file.
func (p *Replay) left(node *inode, crash Crash, random *rand.Rand) []byte {
	file := p.file(node)
	if crash == PowerLoss || len(file.written) == 0 {
		return file.synced
	}
	data := slices.Clone(file.synced)
	for i, written := range file.written {
		last := p.at > 0 && i == len(file.written)-1 && p.changes[p.at-1].inode == node && p.changes[p.at-1].kind == wrote
		switch {
		case crash == PartialLoss:
			data = putSectors(data, written, random)
		case last:
			data = put(data, written.offset, written.data[:cut(written, random)])
		default:
			data = put(data, written.offset, written.data)
		}
	}
	return data
}

const sectorBytes = 512

// cut returns how much of the last write was made: up to the end of a sector.
func cut(written change, random *rand.Rand) int {
	end := random.IntN(len(written.data) + 1)
	return max(0, end-int(written.offset+int64(end))%sectorBytes)
}

// putSectors writes some sectors of what was written.
func putSectors(data []byte, written change, random *rand.Rand) []byte {
	for at := 0; at < len(written.data); {
		end := min(len(written.data), at+sectorBytes-int(written.offset+int64(at))%sectorBytes)
		if random.IntN(2) == 0 {
			data = put(data, written.offset+int64(at), written.data[at:end])
		}
		at = end
	}
	return data
}

func put(data []byte, offset int64, written []byte) []byte {
	if end := int(offset) + len(written); end > len(data) {
		data = append(data, make([]byte, end-len(data))...)
	}
	copy(data[offset:], written)
	return data
}

func apply(names map[string]*inode, changed change) map[string]*inode {
	switch changed.kind {
	case linked:
		names[changed.path] = changed.inode
	case removed:
		maps.DeleteFunc(names, func(path string, _ *inode) bool { return within(path, changed.path) })
	case renamed:
		return renameIn(names, changed.path, changed.to)
	}
	return names
}
