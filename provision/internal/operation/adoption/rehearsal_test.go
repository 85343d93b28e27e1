package adoption

import (
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
)

func TestRehearsalClaimsOnlyWhatItCompared(t *testing.T) {
	type hash = clientv3.HashKVResponse
	for name, c := range map[string]struct {
		keys  int64
		old   *hash
		want  string
		fails bool
	}{
		"equal":              {3, &hash{Hash: 7}, "00000007", false},
		"missing key":        {2, &hash{Hash: 7}, "", true},
		"other hash":         {3, &hash{Hash: 8}, "", true},
		"later compaction":   {3, &hash{Hash: 8, CompactRevision: 5}, "", false},
		"compacted revision": {3, nil, "", false},
	} {
		r := Rehearsal{Keys: 3}
		if err := r.judge(c.keys, &hash{Hash: 7}, c.old); (err != nil) != c.fails || r.Hash != c.want {
			t.Errorf("%s: hash %q, %v", name, r.Hash, err)
		}
	}
}
