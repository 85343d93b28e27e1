package backupstore

import (
	"errors"
	"testing"

	"muster/provision/archive"
)

func TestPlatformOf(t *testing.T) {
	for goos, want := range map[string]string{"linux": "arm64", "darwin": "darwin/arm64", "windows": ""} {
		if got, err := platformOf(goos, "arm64"); got != want || errors.Is(err, archive.ErrPlatform) != (want == "") {
			t.Errorf("the platform on %s is %q, want %q: %v", goos, got, want, err)
		}
	}
}
