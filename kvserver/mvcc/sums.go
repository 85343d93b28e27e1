package mvcc

import (
	"slices"
	"sync"
)

// rereadEvery is after how many hashes of compactions a large version is read again, so that
// damage on disk is found and changes the hash.
const rereadEvery = 16

// sums remembers the hashes of the versions in blob files. The hash of a compaction then reads only
// keys and small values. Missing hashes, as after a start, are computed from the values.
type sums struct {
	mu sync.Mutex
	knownSums
}

// knownSums are the sums of one moment. Their elements never change.
type knownSums struct {
	all   []versionSum // by revision
	round int64        // counts the hashes of compactions
}

type versionSum struct {
	main     int64
	sub, sum uint32
}

func (s versionSum) compare(rev Revision) int { return compareRevisions(Revision{s.main, s.sub}, rev) }

// add appends the sums of a commit.
func (s *sums) add(committed []versionSum) {
	if len(committed) == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = append(s.all, committed...)
}

func (s *sums) known() knownSums {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.knownSums
}

// replace keeps, of the sums up to a revision, those that its hash has used.
func (s *sums) replace(upTo int64, used []versionSum) {
	s.mu.Lock()
	defer s.mu.Unlock()
	later, _ := slices.BinarySearchFunc(s.all, Revision{Main: upTo + 1}, versionSum.compare)
	s.all = append(used, s.all[later:]...)
	s.round++
}

func (k *knownSums) find(rev Revision) (sum uint32, ok bool) {
	if k == nil || (rev.Main+k.round)%rereadEvery == 0 {
		return 0, false
	}
	i, ok := slices.BinarySearchFunc(k.all, rev, versionSum.compare)
	if !ok {
		return 0, false
	}
	return k.all[i].sum, true
}
