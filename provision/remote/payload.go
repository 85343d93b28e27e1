package remote

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
)

// Payload is a large file to upload. It is read, hashed and, for slow links, compressed
// once for all hosts.
type Payload struct {
	content []byte
	sum     string
	pieces  []func() []byte
}

// NewPayload wraps content, which must not change afterwards.
func NewPayload(content []byte) *Payload {
	sum := sha256.Sum256(content)
	p := &Payload{content: content, sum: hex.EncodeToString(sum[:])}
	for plain := range slices.Chunk(content, pieceBytes) {
		p.pieces = append(p.pieces, sync.OnceValue(func() []byte { return compress(plain) }))
	}
	return p
}

// ReadPayload reads a file.
func ReadPayload(path string) (*Payload, error) {
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("read the file to upload: %w", err)
	}
	return NewPayload(content), nil
}

// SHA256 is the hash of the content in lower-case hexadecimal.
func (p *Payload) SHA256() string { return p.sum }

// Size is the length of the content in bytes.
func (p *Payload) Size() int64 { return int64(len(p.content)) }

// Content is the payload itself; it must not be changed.
func (p *Payload) Content() []byte { return p.content }

// compressed returns the content in the format of gzip.
func (p *Payload) compressed(progress func(sent int64)) io.Reader {
	var sent int64
	left := p.pieces
	return &pieceReader{next: func() ([]byte, error) {
		if progress(min(sent, p.Size())); len(left) == 0 {
			return nil, io.EOF
		}
		next := left[0]
		left, sent = left[1:], sent+pieceBytes
		return next(), nil
	}}
}
