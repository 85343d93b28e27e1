package mvcc

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestUsage(t *testing.T) {
	s := openStore(t, vfs.NewMem())
	defer closeStore(t, s)
	check := func(when string, want ...string) {
		t.Helper()
		var got []string
		err := s.Usage(t.Context(), func(Head) {}, func(u KeyUsage) error {
			got = append(got, fmt.Sprintf("%q live %d version %d, %d old with %d", u.Key, u.LiveBytes, u.Version, u.OldVersions, u.OldBytes))
			return nil
		})
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: %v\n got %q\nwant %q", when, err, got, want)
		}
	}
	check("empty")
	large := strings.Repeat("v", 9998)
	change(t, s, "put a 1", "put a 22", "put gone 1", "del gone", "put a 333", "put a\x00 "+large, "put a\x00 "+large, "put b 1", "del b")
	check("with all history", `"a" live 4 version 3, 2 old with 5`, `"a\x00" live 10000 version 2, 1 old with 10000`,
		`"b" live 0 version 0, 2 old with 3`, `"gone" live 0 version 0, 2 old with 9`)
	change(t, s, "compact 7")
	compacted := []string{`"a" live 4 version 3, 0 old with 0`, `"a\x00" live 10000 version 2, 1 old with 10000`, `"b" live 0 version 0, 2 old with 3`}
	check("compacted", compacted...)
	purge(t, s, 100)
	if err := s.Flush(); err != nil {
		t.Fatal(err)
	}
	check("purged", compacted...)
}
