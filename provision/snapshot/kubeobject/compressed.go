package kubeobject

import (
	"bytes"
	"compress/flate"
	"encoding/binary"
	"io"
)

// compressedMagic begins a value of a kube-apiserver with --storage-compression-config (KEP-6264). The number of the
// algorithm and a checksum follow.
const compressedMagic = "\x00k8s"

// uncompressed returns the object in a value, or the value itself if it is not compressed or cannot be read.
// A kube-apiserver accepts both forms.
func uncompressed(value []byte) []byte {
	const header, stored, deflated, largest = len(compressedMagic) + 1 + 4, 0, 1, 16 << 20
	if len(value) < header || !bytes.HasPrefix(value, []byte(compressedMagic)) {
		return value
	}
	algorithm, body := value[len(compressedMagic)], value[header:]
	if algorithm == stored {
		return body
	}
	size, n := binary.Uvarint(body)
	if algorithm != deflated || n <= 0 || size > largest {
		return value
	}
	object := make([]byte, size)
	if _, err := io.ReadFull(flate.NewReader(bytes.NewReader(body[n:])), object); err != nil {
		return value
	}
	return object
}
