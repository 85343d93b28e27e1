package remote

import (
	"bytes"
	"io"

	"github.com/klauspost/compress/gzip"
)

const (
	// pieceBytes are compressed at a time, while the link carries the pieces before them. gzip reads a
	// row of compressed pieces as one file.
	pieceBytes = 1 << 20
	// piecesAhead are compressed together, also while the transfer waits for the host.
	piecesAhead = 4
	// gzipLevel still compresses faster than a slow link sends.
	gzipLevel = 7
)

func compress(plain []byte) []byte {
	var b bytes.Buffer
	w, _ := gzip.NewWriterLevel(&b, gzipLevel) // the level is valid, and a buffer has no errors
	_, _ = w.Write(plain)
	_ = w.Close()
	return b.Bytes()
}

// pieceReader reads the pieces that next returns, until its first error.
type pieceReader struct {
	next func() ([]byte, error)
	left []byte
	err  error
}

func (r *pieceReader) Read(p []byte) (int, error) {
	for len(r.left) == 0 {
		if r.err != nil {
			return 0, r.err
		}
		r.left, r.err = r.next()
	}
	n := copy(p, r.left)
	r.left = r.left[n:]
	return n, nil
}

// compressing returns content in the format of gzip.
func compressing(content io.Reader) io.Reader {
	var ahead []chan []byte
	var err error
	return &pieceReader{next: func() ([]byte, error) {
		for err == nil && len(ahead) < piecesAhead {
			plain, piece := bytes.NewBuffer(make([]byte, 0, pieceBytes+bytes.MinRead)), make(chan []byte, 1)
			_, err = io.CopyN(plain, content, pieceBytes)
			go func() { piece <- compress(plain.Bytes()) }()
			ahead = append(ahead, piece)
		}
		if len(ahead) == 0 {
			return nil, err
		}
		piece := <-ahead[0]
		ahead = ahead[1:]
		return piece, nil
	}}
}
