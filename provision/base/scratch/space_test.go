package scratch

import (
	"path/filepath"
	"testing"
)

func TestCheck(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "not", "yet")
	if small, huge := CheckSpace(dir, 1), CheckSpace(dir, 1<<62); small != nil || huge == nil {
		t.Errorf("one byte: %v; more than any disk has: %v", small, huge)
	}
}
