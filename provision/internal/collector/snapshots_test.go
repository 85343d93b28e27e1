package collector

import (
	"path/filepath"
	"testing"
)

func TestListSnapshots(t *testing.T) {
	const stem = "prod-20270101T000000Z-r"
	dir := t.TempDir()
	for name, text := range map[string]string{
		stem + "1.db": "data", stem + "1.db.json": `{"cluster": "prod", "clusterID": "a", "revision": 1}`,
		stem + "2.db": "", stem + "2.db.json": `{"cluster": "prod"}`,
		stem + "3.db": "data", stem + "3.db.json": `{"clus`,
		stem + "4.db.json": `{"cluster": "prod"}`,
		"prod-events-1.db": "data", "prod-events-1.db.json": `{"cluster": "prod-events"}`,
		".prod.sent.json": "{}", "other.db": "data",
	} {
		writeFile(t, filepath.Join(dir, name), text)
	}
	files, err := parseSnapshotFiles(shell(t, listFunction+`list_snapshots "$@"`, "prod", "/no/directory", dir))
	entries := entriesOf(files, "h", "prod")
	if err != nil || len(files) != 10 || len(entries) != 1 {
		t.Fatalf("the entries are %+v, of the files %+v", entries, files)
	}
	if e := entries[0]; e.Name != "h:"+filepath.Join(dir, stem+"1.db") || e.Cluster != "a" || e.Revision != 1 || e.Written.IsZero() {
		t.Errorf("%+v", e)
	}
}
