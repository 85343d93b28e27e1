package kubeobject

import (
	"bytes"
	"compress/flate"
	"encoding/binary"
	"testing"
)

func TestCompressedValues(t *testing.T) {
	const object = `{"apiVersion":"a/v1","metadata":{"uid":"u"},"range":"1-2"}`
	deflated := bytes.NewBuffer(binary.AppendUvarint([]byte(compressedMagic+"\x01sum."), uint64(len(object))))
	w, _ := flate.NewWriter(deflated, flate.BestSpeed)
	w.Write([]byte(object))
	w.Close()
	for value, readable := range map[string]bool{
		deflated.String(): true, compressedMagic + "\x00sum." + object: true,
		deflated.String()[:20]: false, compressedMagic + "\x02sum." + object: false, compressedMagic: false,
	} {
		v := []byte(value)
		_, redeclared := Redeclare(v, v)
		got := [...]bool{Parse(v).UID == "u", SameDeclaration(v, []byte(object)), redeclared, ParseAllocation(v) != nil, HasMagic(v)}
		if got != [...]bool{readable, readable, readable, readable, true} {
			t.Errorf("%q: %v", value, got)
		}
	}
}
