package backups

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestAStateThatARestoreHasSavedAgainIsNoLongerThatOfVerify(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "continuous", "a-1.db")
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(os.Mkdir(filepath.Dir(file), 0o700))
	must(os.WriteFile(file, nil, 0o600))
	must(replaceCopy(dir, "", file))
	if got := lastVerified(dir); got != file {
		t.Errorf("after the verification: %q", got)
	}
	must(os.Chtimes(file, time.Time{}, time.Now().Add(time.Minute)))
	if got := lastVerified(dir); got != "" {
		t.Errorf("after the restore: %q", got)
	}
}
