package objectstore

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"io"
	"io/fs"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/minio/minio-go/v7"
)

const (
	// PartBytes is how much of an object is kept in memory during an upload.
	PartBytes = 16 << 20
	// partTimeout is how long one part may take, and requestTimeout how long a download may stall.
	partTimeout    = 5 * time.Minute
	requestTimeout = time.Minute
	// abortTimeout is short, because the member may be stopping.
	abortTimeout = time.Second
)

// bucket is a Store in an S3-compatible service.
type bucket struct {
	client *minio.Core
	name   string
	prefix string // empty, or with a slash at the end
}

// Put implements Store. An object below the size of a part takes one request. The PutObject of minio-go's
// Client would allocate a whole part for it, and would complete an object whose content ends with io.ErrUnexpectedEOF.
func (b *bucket) Put(ctx context.Context, name string, content io.Reader) error {
	key, first := b.prefix+name, &part{}
	content = produced{content, activityOf(ctx)}
	if err := first.read(content); err != nil {
		return err
	}
	// Not every store reads a body that is signed in chunks.
	options := minio.PutObjectOptions{ContentType: "application/octet-stream", DisableContentSha256: true}
	if first.Len() < PartBytes {
		ctx, cancel := context.WithTimeout(ctx, partTimeout)
		defer cancel()
		_, err := b.client.PutObject(ctx, b.name, key, bytes.NewReader(first.Bytes()), int64(first.Len()), first.md5(), "", options)
		return explain(err)
	}
	upload, err := b.client.NewMultipartUpload(ctx, b.name, key, options)
	if err != nil {
		return explain(err)
	}
	if err = b.putParts(ctx, key, upload, first, content); err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
		defer cancel()
		_ = b.client.AbortMultipartUpload(ctx, b.name, key, upload) // RemoveUnfinished tries again
	}
	return err
}

func (b *bucket) putParts(ctx context.Context, key, upload string, next *part, rest io.Reader) error {
	var parts []minio.CompletePart
	for next.Len() > 0 {
		options := minio.PutObjectPartOptions{Md5Base64: next.md5(), DisableContentSha256: true}
		ctx, cancel := context.WithTimeout(ctx, partTimeout)
		stored, err := b.client.PutObjectPart(ctx, b.name, key, upload, len(parts)+1, bytes.NewReader(next.Bytes()), int64(next.Len()), options)
		cancel()
		if err != nil {
			return explain(err)
		}
		parts = append(parts, minio.CompletePart{PartNumber: stored.PartNumber, ETag: stored.ETag})
		if err := next.read(rest); err != nil {
			return err
		}
	}
	_, err := b.client.CompleteMultipartUpload(ctx, b.name, key, upload, parts, minio.PutObjectOptions{})
	return explain(err)
}

// part is the body of one request.
type part struct{ bytes.Buffer }

func (p *part) read(content io.Reader) error {
	p.Reset()
	_, err := p.ReadFrom(io.LimitReader(content, PartBytes))
	return err
}

// md5 returns the checksum that object lock demands.
func (p *part) md5() string {
	sum := md5.Sum(p.Bytes())
	return base64.StdEncoding.EncodeToString(sum[:])
}

// Get implements Store.
func (b *bucket) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	body, _, _, err := b.client.GetObject(ctx, b.name, b.prefix+name, minio.GetObjectOptions{})
	if err != nil {
		return nil, explain(err)
	}
	return download{body}, nil
}

// download tells a broken or stalled connection from a damaged object.
type download struct{ io.ReadCloser }

func (d download) Read(p []byte) (int, error) {
	defer time.AfterFunc(requestTimeout, func() { _ = d.Close() }).Stop()
	n, err := d.ReadCloser.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		err = explain(err)
	}
	return n, err
}

// List implements Store.
func (b *bucket) List(ctx context.Context) ([]string, error) {
	entries, err := b.Entries(ctx, "", "")
	return Names(entries), err
}

// Entries implements Store. A store or a proxy can end a list early without saying so. The list
// is therefore continued behind its last name until nothing new comes.
func (b *bucket) Entries(ctx context.Context, prefix, after string) ([]Entry, error) {
	var all []Entry
	for {
		more, err := b.listOnce(ctx, prefix, after)
		// minio-go repeats a request only until its answer begins.
		for try := 1; try < tries && (errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET)); try++ {
			more, err = b.listOnce(ctx, prefix, after)
		}
		if err != nil {
			return nil, explain(err)
		}
		if len(more) == 0 {
			return all, nil
		}
		all, after = append(all, more...), more[len(more)-1].Name
	}
}

// listOnce reads only one page with names behind after. minio-go would ask for the next page with both
// that name and a continuation token, which some stores refuse.
func (b *bucket) listOnce(ctx context.Context, prefix, after string) (entries []Entry, err error) {
	options := minio.ListObjectsOptions{Prefix: b.prefix + prefix, Recursive: true, FetchOwner: new(false)}
	if after != "" {
		options.StartAfter = b.prefix + after
	}
	paging, lastPage := context.WithCancel(ctx)
	defer lastPage()
	for o := range b.client.ListObjectsIter(paging, b.name, options) {
		if o.Err != nil {
			return nil, o.Err
		}
		if strings.HasPrefix(o.Key, options.Prefix) && o.Key > b.prefix+after {
			entries = append(entries, Entry{Name: o.Key[len(b.prefix):], Modified: o.LastModified, Size: o.Size, Version: o.ETag + o.LastModified.String()})
			if after != "" {
				lastPage()
			}
		}
	}
	slices.SortFunc(entries, byName)
	return entries, ctx.Err() // minio-go ends a list without an error when the context ends
}

func byName(a, b Entry) int { return strings.Compare(a.Name, b.Name) }

// Delete implements Store.
func (b *bucket) Delete(ctx context.Context, name string) error {
	err := explain(b.client.RemoveObject(ctx, b.name, b.prefix+name, minio.RemoveObjectOptions{}))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// RemoveUnfinished implements Store. Each call removes a thousand uploads at most.
func (b *bucket) RemoveUnfinished(ctx context.Context, before time.Time, accept func(string) bool) error {
	found, err := b.client.ListMultipartUploads(ctx, b.name, b.prefix, "", "", "", 1000)
	for _, u := range found.Uploads {
		if name, ours := strings.CutPrefix(u.Key, b.prefix); err == nil && ours && accept(name) && u.Initiated.Before(before) {
			err = b.client.AbortMultipartUpload(ctx, b.name, u.Key, u.UploadID)
		}
	}
	if minio.ToErrorResponse(err).Code == "NoSuchUpload" { // also the answer of rclone for an empty list
		return nil
	}
	return explain(err)
}
