package boltfile

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"hash/fnv"
)

// Version 2 of bbolt's file format (go.etcd.io/bbolt/internal/common).
const (
	magic   = 0xED0CDAED
	version = 2

	pageSize    = 4096
	headerSize  = 16
	elementSize = 16

	branchPage   = 0x01
	leafPage     = 0x02
	metaPage     = 0x04
	freelistPage = 0x10
	bucketFlag   = 0x01

	// Two meta pages and an empty list of free pages come first.
	freelistID    = 2
	reservedPages = 3
)

var order = binary.NativeEndian

// element is a key with its value in a leaf, or with the page of a child in a branch.
type element struct {
	key, value []byte
	flags      uint32
	page       uint64
}

func (e element) size() int { return elementSize + len(e.key) + len(e.value) }

// pageWriter numbers and writes pages. It keeps the first error.
type pageWriter struct {
	out    *bufio.Writer // nil if the pages are only counted
	next   uint64
	buffer []byte
	err    error
}

// write writes a leaf or a branch, and returns the reference to it.
func (w *pageWriter) write(kind uint16, elements []element) element {
	size, reference := headerSize, element{page: w.next}
	for _, e := range elements {
		size += e.size()
	}
	pages := (size + pageSize - 1) / pageSize
	w.next += uint64(pages)
	if len(elements) > 0 {
		reference.key = bytes.Clone(elements[0].key)
	}
	if w.out == nil {
		return reference
	}
	b := appendHeader(w.buffer[:0], reference.page, kind, len(elements), pages)
	distance := len(elements) * elementSize // from an element to its key
	for _, e := range elements {
		if kind == leafPage {
			b = append32(b, e.flags, uint32(distance), uint32(len(e.key)), uint32(len(e.value)))
		} else {
			b = order.AppendUint64(append32(b, uint32(distance), uint32(len(e.key))), e.page)
		}
		distance += len(e.key) + len(e.value) - elementSize
	}
	w.buffer = b
	_, _ = w.out.Write(b) // the last write returns the first error
	for _, e := range elements {
		_, _ = w.out.Write(e.key)
		_, _ = w.out.Write(e.value)
	}
	_, w.err = w.out.Write(padding[:pages*pageSize-size])
	return reference
}

var padding [pageSize]byte

func firstPages(l Layout) (b []byte) {
	for id := range uint64(freelistID) {
		meta := append(append32(nil, magic, version, pageSize, 0), bucketValue(l.root)...)
		for _, n := range []uint64{freelistID, l.pages, id} { // the last one is the transaction
			meta = order.AppendUint64(meta, n)
		}
		sum := fnv.New64a()
		sum.Write(meta)
		b = pad(order.AppendUint64(append(appendHeader(b, id, metaPage, 0, 1), meta...), sum.Sum64()))
	}
	return pad(appendHeader(b, freelistID, freelistPage, 0, 1))
}

// bucketValue returns a bucket with a root page, and with the sequence number 0.
func bucketValue(root uint64) []byte { return order.AppendUint64(order.AppendUint64(nil, root), 0) }

func appendHeader(b []byte, id uint64, kind uint16, elements, pages int) []byte {
	b = order.AppendUint16(order.AppendUint64(b, id), kind)
	return append32(order.AppendUint16(b, uint16(elements)), uint32(pages-1))
}

func append32(b []byte, numbers ...uint32) []byte {
	for _, n := range numbers {
		b = order.AppendUint32(b, n)
	}
	return b
}

func pad(b []byte) []byte { return append(b, make([]byte, -len(b)&(pageSize-1))...) }
