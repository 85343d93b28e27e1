package archive

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"muster/kvserver/internal/backup/objectstore"
)

// places returns an empty archive of each kind.
func places(t *testing.T) map[string]Place {
	t.Helper()
	backend := s3mem.New()
	if err := backend.CreateBucket("backups"); err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(gofakes3.New(backend).Server())
	t.Cleanup(server.Close)
	keys := filepath.Join(t.TempDir(), "credentials")
	if err := os.WriteFile(keys, []byte("[default]\naws_access_key_id = id\naws_secret_access_key = secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return map[string]Place{
		"a directory": {URL: filepath.Join(t.TempDir(), "new")},
		"a bucket":    {URL: "S3://backups/some//prefix/", Endpoint: server.URL, Credentials: keys},
	}
}

func TestStores(t *testing.T) {
	for name, place := range places(t) {
		t.Run(name, func(t *testing.T) {
			ctx := context.Background()
			store, err := place.Open()
			if err != nil {
				t.Fatal(err)
			}
			if names, err := store.List(ctx); err != nil || len(names) != 0 {
				t.Fatalf("an empty store has %q, %v", names, err)
			}
			large := bytes.Repeat([]byte("0123456789abcdef"), objectstore.PartBytes/16+1)
			for name, content := range map[string][]byte{"b/2": large, "b/1": []byte("one"), "a/3": []byte("three")} {
				if err := store.Put(ctx, name, bytes.NewReader(content)); err != nil {
					t.Fatalf("%s: %v", name, err)
				}
			}
			broken := io.MultiReader(strings.NewReader("half"), readerFunc(func([]byte) (int, error) { return 0, io.ErrUnexpectedEOF }))
			if err := store.Put(ctx, "c/4", broken); err == nil {
				t.Error("an object whose content ends with an error was written")
			}
			names, err := store.List(ctx)
			if err != nil || !slices.Equal(names, []string{"a/3", "b/1", "b/2"}) {
				t.Errorf("names %q, %v", names, err)
			}
			content, err := store.Get(ctx, "b/2")
			if err != nil {
				t.Fatal(err)
			}
			if got, err := io.ReadAll(content); err != nil || !bytes.Equal(got, large) {
				t.Errorf("%d bytes, %v", len(got), err)
			}
			if err := errors.Join(content.Close(), store.Delete(ctx, "b/2"), store.Delete(ctx, "b/2")); err != nil {
				t.Error(err)
			}
			if names, err := store.List(ctx); err != nil || len(names) != 2 {
				t.Errorf("after a deletion: %q, %v", names, err)
			}
		})
	}
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

func TestPlaces(t *testing.T) {
	for _, c := range []struct {
		place Place
		want  string // in the error; empty for none
	}{
		{Place{URL: "/backups"}, ""},
		{Place{URL: "s3://bucket/a/b"}, ""},
		{Place{URL: "s3://bucket", Endpoint: "https://s3.example.com:9000"}, ""},
		{Place{URL: "/100%/backups"}, ""},
		{Place{URL: "S3://bucket/a", Endpoint: "https://s3.example.com/", Addressing: "path", Proxy: "http://proxy:3128"}, ""},
		{Place{URL: "s3://bucket", Endpoint: "https://example.com/storage/s3"}, "is not the endpoint"},
		{Place{URL: "s3://bucket/a?region=b"}, "is not a backup location"},
		{Place{URL: "s3://host:9000/bucket"}, "is not a backup location"},
		{Place{URL: "s3://bucket", Addressing: "dns"}, "is not an addressing style"},
		{Place{URL: "s3://bucket", Proxy: "proxy:3128"}, "is not a plain URL"},
		{Place{URL: "backups"}, "is not a backup location"},
		{Place{URL: "s3:///prefix"}, "is not a backup location"},
		{Place{URL: "https://bucket"}, "is not a backup location"},
		{Place{URL: "/backups", Endpoint: "https://s3.example.com"}, "has no endpoint"},
		{Place{URL: "s3://bucket", Endpoint: "s3.example.com"}, "is not the endpoint"},
	} {
		err := c.place.Check()
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v", c.place, err)
		}
	}
}

// A former leader and the new one can write the same object at the same time. Their encrypted contents differ.
func TestTwoWritersOfOneObject(t *testing.T) {
	const first, second = "the first writer", "the second writer, whose content is longer"
	for _, c := range []struct {
		name     string
		firstEnd error
		want     string
	}{{"both finish", io.EOF, first}, {"the first fails", errors.New("broken"), second}} {
		for kind, place := range places(t) {
			t.Run(c.name+" in "+kind, func(t *testing.T) {
				store, err := place.Open()
				if err != nil {
					t.Fatal(err)
				}
				meanwhile := readerFunc(func([]byte) (int, error) {
					if err := store.Put(t.Context(), "a/1", strings.NewReader(second)); err != nil {
						t.Errorf("the second writer: %v", err)
					}
					return 0, io.EOF
				})
				end := readerFunc(func([]byte) (int, error) { return 0, c.firstEnd })
				err = store.Put(t.Context(), "a/1", io.MultiReader(strings.NewReader(first[:4]), meanwhile, strings.NewReader(first[4:]), end))
				if (err == nil) != errors.Is(c.firstEnd, io.EOF) {
					t.Errorf("the first writer: %v", err)
				}
				content, err := store.Get(t.Context(), "a/1")
				if err != nil {
					t.Fatal(err)
				}
				got, err := io.ReadAll(content)
				if err = errors.Join(err, content.Close()); err != nil || string(got) != c.want {
					t.Errorf("the object is %q, %v; want %q", got, err, c.want)
				}
			})
		}
	}
}
