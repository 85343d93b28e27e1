// Package boltfile writes a bbolt database from sorted keys, as a stream. bbolt itself needs a
// file for that, and a member with a full disk has no room for one.
//
// The first pages of a database say where it ends. Measure finds that from the sizes of the content.
package boltfile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
)

// Content passes the buckets and keys of a database to a Builder.
type Content func(*Builder) error

// Layout is the size of a database and the place of its root.
type Layout struct{ root, pages uint64 }

// Measure returns the layout of a database. Of the values, only the lengths count.
func Measure(content Content) (Layout, error) { return build(nil, content) }

// Size is the number of bytes that Write writes.
func (l Layout) Size() int64 { return int64(l.pages) * pageSize }

// Write writes the database that was measured.
func (l Layout) Write(to io.Writer, content Content) error {
	out := bufio.NewWriterSize(to, writeBytes)
	if _, err := out.Write(firstPages(l)); err != nil {
		return err
	}
	written, err := build(out, content)
	if err != nil {
		return err
	}
	if written != l {
		return errors.New("the content of the database has changed since it was measured")
	}
	return out.Flush()
}

// writeBytes is the size of most writes.
const writeBytes = 256 << 10

// build only counts the pages if out is nil.
func build(out *bufio.Writer, content Content) (Layout, error) {
	b := &Builder{pages: pageWriter{out: out, next: reservedPages}}
	if err := content(b); err != nil {
		return Layout{}, err
	}
	b.endBucket()
	slices.SortFunc(b.buckets, func(a, b element) int { return bytes.Compare(a.key, b.key) })
	top := tree{pages: &b.pages}
	for _, bucket := range b.buckets {
		top.add(bucket)
	}
	root := top.finish()
	return Layout{root: root, pages: b.pages.next}, b.pages.err
}

// Builder receives the content of a database.
type Builder struct {
	pages   pageWriter
	buckets []element
	current *tree
	lastKey []byte
}

// Bucket begins a bucket, which may stay empty.
func (b *Builder) Bucket(name []byte) {
	b.endBucket()
	b.buckets = append(b.buckets, element{key: name, flags: bucketFlag})
	b.current, b.lastKey = &tree{pages: &b.pages}, b.lastKey[:0]
}

func (b *Builder) endBucket() {
	if b.current != nil {
		b.buckets[len(b.buckets)-1].value = bucketValue(b.current.finish())
	}
}

// Put adds a key to the last bucket. Keys must ascend.
func (b *Builder) Put(key, value []byte) error {
	if bytes.Compare(key, b.lastKey) <= 0 {
		return fmt.Errorf("the key %x does not follow the key %x", key, b.lastKey)
	}
	b.lastKey = append(b.lastKey[:0], key...)
	b.current.add(element{key: key, value: value})
	return b.pages.err
}
