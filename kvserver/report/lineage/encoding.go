package lineage

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"errors"
)

// The encodings are on disk and on the wire: do not change.
const (
	format = 1
	// markPrefix is no valid protocol buffer, so no request begins with it. On disk: do not change.
	markPrefix = "\x00mark"
	headBytes  = 1 + 8
	termBytes  = 6*8 + 1
)

var errEncoding = errors.New("it is not a lineage in a format that this version reads")

// Encode returns the binary form.
func (l Lineage) Encode() []byte {
	b := append(make([]byte, 0, headBytes+len(l.Terms)*termBytes), format)
	b = binary.BigEndian.AppendUint64(b, l.ID)
	for _, t := range l.Terms {
		for _, n := range [...]uint64{t.Number, t.ID, t.First, t.Last, t.Sum, uint64(t.Revision)} {
			b = binary.BigEndian.AppendUint64(b, n)
		}
		var ended byte
		if t.Ended {
			ended = 1
		}
		b = append(b, ended)
	}
	return b
}

// Decode is the inverse of Encode.
func Decode(b []byte) (Lineage, error) {
	if len(b) < headBytes || b[0] != format || (len(b)-headBytes)%termBytes != 0 || len(b) > headBytes+keptTerms*termBytes {
		return Lineage{}, errEncoding
	}
	l := Lineage{ID: binary.BigEndian.Uint64(b[1:])}
	for b = b[headBytes:]; len(b) > 0; b = b[termBytes:] {
		field := func(i int) uint64 { return binary.BigEndian.Uint64(b[8*i:]) }
		l.Terms = append(l.Terms, Term{
			Number: field(0), ID: field(1), First: field(2), Last: field(3), Sum: field(4),
			Revision: int64(field(5)), Ended: b[termBytes-1] != 0,
		})
	}
	return l, nil
}

// MarshalText implements encoding.TextMarshaler. The text can be part of a URL.
func (l Lineage) MarshalText() ([]byte, error) {
	return base64.RawURLEncoding.AppendEncode(nil, l.Encode()), nil
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (l *Lineage) UnmarshalText(text []byte) error {
	b, err := base64.RawURLEncoding.AppendDecode(nil, text)
	if err != nil {
		return errEncoding
	}
	*l, err = Decode(b)
	return err
}

// Encode returns the mark as a request of a batch.
func (m Mark) Encode() []byte {
	b := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64([]byte(markPrefix), m.Term), m.History)
	if m.Settled {
		b = append(b, 1)
	}
	return b
}

// DecodeMark returns false for any other request. It ignores what a later release appends.
func DecodeMark(request []byte) (Mark, bool) {
	rest, ok := bytes.CutPrefix(request, []byte(markPrefix))
	if !ok || len(rest) < 16 {
		return Mark{}, false
	}
	return Mark{Term: binary.BigEndian.Uint64(rest), History: binary.BigEndian.Uint64(rest[8:]), Settled: len(rest) > 16 && rest[16] == 1}, true
}
