package pki

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestValidClient(t *testing.T) {
	for name, c := range map[string]struct {
		age     time.Duration
		spoil   func(key string) error
		wantErr string
	}{
		"new":             {},
		"due for renewal": {age: oneYear - time.Hour},
		"expired":         {age: oneYear + time.Hour, wantErr: "healthcheck-client.crt: it expired on "},
		"without a key":   {spoil: os.Remove, wantErr: "healthcheck-client.key"},
		"an empty key":    {spoil: func(key string) error { return os.Truncate(key, 0) }, wantErr: "do not belong together"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "pki")
			bundle, _, err := ensure(t.Context(), dir, threeHosts(), func() time.Time { return time.Now().Add(-c.age) }, noCheckpoint)
			must(t, err)
			if c.spoil != nil {
				must(t, c.spoil(filepath.Join(dir, "healthcheck-client.key")))
			}
			pair, err := Open(dir, Keys{}).ValidClient()
			if c.wantErr == "" && (err != nil || !samePair(pair, bundle.HealthcheckClient)) {
				t.Errorf("not the pair in the directory, error %v", err)
			}
			if c.wantErr != "" && (err == nil || !strings.Contains(err.Error(), c.wantErr)) {
				t.Errorf("error %v, want %q", err, c.wantErr)
			}
		})
	}
}
