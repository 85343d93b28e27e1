package boltfile

import "slices"

const (
	// A leaf with large values takes further pages until it is well filled, or has largeLeaf bytes.
	largeLeaf = 8 * pageSize
	// fanOut references to revisions of etcd fit into one page.
	fanOut = 110
	// minChildren is what bbolt demands of a branch when it deletes a key.
	minChildren = 2
)

// tree writes a B+ tree from the leaves upwards.
type tree struct {
	pages     *pageWriter
	leaf      []element
	leafBytes int
	copies    []byte      // of the keys and values in leaf
	branches  [][]element // the unwritten references of each level, the lowest first
}

func (t *tree) add(e element) {
	used := headerSize + t.leafBytes
	free := -used & (pageSize - 1)
	if len(t.leaf) > 0 && e.size() > free && (free < used/8 || used >= largeLeaf) {
		t.endLeaf()
	}
	if e.key = t.keep(e.key); t.pages.out != nil {
		e.value = t.keep(e.value)
	}
	t.leaf, t.leafBytes = append(t.leaf, e), t.leafBytes+e.size()
}

func (t *tree) keep(b []byte) []byte {
	t.copies = append(t.copies, b...)
	return t.copies[len(t.copies)-len(b):]
}

func (t *tree) endLeaf() {
	t.refer(0, t.pages.write(leafPage, t.leaf))
	t.leaf, t.leafBytes, t.copies = t.leaf[:0], 0, t.copies[:0]
}

func (t *tree) refer(level int, child element) {
	if level == len(t.branches) {
		t.branches = append(t.branches, nil)
	}
	t.branches[level] = append(t.branches[level], child)
	if waiting := t.branches[level]; len(waiting) == fanOut+minChildren {
		t.refer(level+1, t.pages.write(branchPage, waiting[:fanOut]))
		t.branches[level] = slices.Delete(waiting, 0, fanOut)
	}
}

// finish returns the page of the root.
func (t *tree) finish() uint64 {
	t.endLeaf()
	for level := 0; ; level++ {
		waiting := t.branches[level]
		if len(waiting) == 1 { // only the highest level has fewer than minChildren
			return waiting[0].page
		}
		t.refer(level+1, t.pages.write(branchPage, waiting))
	}
}
