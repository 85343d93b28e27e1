// Package jsonrecord encodes small JSON files with a checksum.
package jsonrecord

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
)

// errNotWritten is returned for a record that is not what was written.
var errNotWritten = errors.New("its checksum does not match")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// The last field of a record is the checksum of the file
// as it would be without that field. Versions that know of no checksum skip the
// field, and leave it out when they write the file.
const (
	sealBegin = ",\n  \"checksum\": \""
	sealEnd   = "\"\n}"
	recordEnd = "\n}"
)

// Encode returns the JSON form of a struct, with a checksum.
func Encode(record any) ([]byte, error) {
	text, err := json.MarshalIndent(record, "", "  ")
	if err != nil {
		return nil, err
	}
	body := bytes.TrimSuffix(text, []byte(recordEnd))
	return fmt.Appendf(nil, "%s%s%08x%s", body, sealBegin, crc32.Checksum(text, castagnoli), sealEnd), nil
}

// Decode reads what Encode returned, or a record without a checksum.
func Decode(text []byte, record any) error {
	if at := bytes.LastIndex(text, []byte(sealBegin)); at >= 0 {
		written := append(text[:at:at], recordEnd...)
		seal := fmt.Sprintf("%s%08x%s", sealBegin, crc32.Checksum(written, castagnoli), sealEnd)
		if string(text[at:]) != seal {
			return errNotWritten
		}
	}
	return json.Unmarshal(text, record)
}
