package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"path/filepath"
	"slices"
	"strings"

	"muster/kvserver/hint"
	"muster/kvserver/internal/backup/objectstore"
)

// Store keeps objects by name. An object appears when it is complete.
type Store interface {
	Put(ctx context.Context, name string, content io.Reader) error
	Get(ctx context.Context, name string) (io.ReadCloser, error)
	// List returns the names of all objects in order.
	List(ctx context.Context) ([]string, error)
	// Delete deletes an object, if it exists.
	Delete(ctx context.Context, name string) error
}

// Place says where an archive is.
type Place struct {
	// URL is s3://BUCKET/PREFIX, or the absolute path of a directory.
	URL string
	// Endpoint is the URL of an S3-compatible store; empty for AWS.
	Endpoint string
	// Credentials is a file in the format of ~/.aws/credentials. If it is empty, the
	// variables AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY are used, or the role of the
	// machine.
	Credentials string
	// CA is a file with certificates that are trusted beside those of the system.
	CA string
	// Region is that of the bucket; empty to ask the store.
	Region string
	// Addressing is "path" or "virtual": whether the bucket is named in the path or in the host
	// name. If it is empty or "auto", the endpoint decides.
	Addressing string
	// Proxy is the URL of a proxy; empty for that of the environment.
	Proxy string
}

// Check returns what is wrong with a place, without contacting it.
func (p Place) Check() error {
	if filepath.IsAbs(p.URL) {
		if p.Endpoint+p.CA+p.Region+p.Addressing+p.Proxy != "" {
			return hint.Add(errors.New("a backup in a directory has no endpoint, CA, region, addressing or proxy"), "remove them, or use s3://BUCKET/PREFIX")
		}
		return nil
	}
	if u, ok := plainURL(p.URL, "s3"); !ok || u.Port() != "" {
		return hint.Add(fmt.Errorf("%q is not a backup location", p.URL), "use s3://BUCKET/PREFIX or an absolute path")
	}
	if u, ok := plainURL(p.Endpoint, "http", "https"); p.Endpoint != "" && (!ok || strings.Trim(u.Path, "/") != "") {
		return hint.Add(fmt.Errorf("%q is not the endpoint of an S3 service", p.Endpoint),
			"use a URL without a path, such as https://s3.example.com")
	}
	if !slices.Contains([]string{"", "auto", "path", "virtual"}, p.Addressing) {
		return hint.Add(fmt.Errorf("%q is not an addressing style", p.Addressing), "use auto, path or virtual")
	}
	if _, ok := plainURL(p.Proxy, "http", "https", "socks5"); p.Proxy != "" && !ok {
		return hint.Add(errors.New("the proxy for the bucket is not a plain URL"),
			"use one such as http://proxy.example.com:3128; for a password, set HTTPS_PROXY")
	}
	return nil
}

// plainURL accepts a URL with a host, and without parts that would be ignored.
func plainURL(text string, schemes ...string) (*url.URL, bool) {
	u, err := url.Parse(text)
	return u, err == nil && slices.Contains(schemes, u.Scheme) && u.Host != "" && u.User == nil && !strings.ContainsAny(text, "?#")
}

// Open returns the store at a place. It does not contact it.
func (p Place) Open() (Store, error) { return p.open("") }

func (p Place) open(diskRecord string) (objectstore.Store, error) {
	if err := p.Check(); err != nil {
		return nil, err
	}
	if filepath.IsAbs(p.URL) {
		return objectstore.OpenDirectory(p.URL, diskRecord), nil
	}
	return objectstore.Environment{}.OpenBucket(objectstore.BucketConfig(p))
}
