package objectstore

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

func keysFile(t *testing.T, text string) string {
	file := filepath.Join(t.TempDir(), "keys")
	check(t, os.WriteFile(file, []byte(text), 0o600))
	return file
}

const idAndSecret = "aws_access_key_id = id\naws_secret_access_key = "

func TestSettingsReachTheRequest(t *testing.T) {
	requests := make(chan string, 1)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests <- fmt.Sprint(r.URL, " ", r.Header.Get("Authorization"))
		w.WriteHeader(http.StatusNoContent)
	}))
	defer proxy.Close()
	for style, want := range map[string]string{"path": "localhost:1/bucket/prod/a", "virtual": "bucket.localhost:1/prod/a"} {
		store, err := Environment{}.OpenBucket(BucketConfig{
			URL: "s3://bucket/prod", Endpoint: "http://localhost:1", Credentials: keysFile(t, idAndSecret+"s"), Region: "moon-1", Addressing: style, Proxy: proxy.URL,
		})
		check(t, err)
		check(t, store.Delete(t.Context(), "a"))
		if got := <-requests; !regexp.MustCompile(`^http://` + want + ` .*=id/\d+/moon-1/`).MatchString(got) {
			t.Errorf("%s: the proxy got %s", style, got)
		}
	}
}

func TestKeyFiles(t *testing.T) {
	t.Setenv("AWS_PROFILE", "work")
	for text, want := range map[string]string{
		idAndSecret + "a#b;c":                                            "a#b;c",
		"[default]\n" + idAndSecret + "`a #b`":                           "a #b",
		"[backup]\n" + idAndSecret + "a # comment":                       "a",
		"[default]\n" + idAndSecret + "a\n[work]\n" + idAndSecret + "b":  "b",
		"[other]\n" + idAndSecret + "a\n[default]\n" + idAndSecret + "b": "b",
		"[one]\n" + idAndSecret + "a\n[two]\n" + idAndSecret + "b":       "",
		idAndSecret: "",
	} {
		got, err := (&keyFile{credentials.FileAWSCredentials{Filename: keysFile(t, text)}}).RetrieveWithCredContext(nil)
		if got.SecretAccessKey != want || (err != nil) != (want == "") {
			t.Errorf("%q: %q, %v", text, got.SecretAccessKey, err)
		}
	}
}
