package jsonrecord

import (
	"bytes"
	"encoding/json"
	"reflect"
	"testing"
)

type identity struct {
	Format  int    `json:"format"`
	Cluster uint64 `json:"cluster"`
	Member  uint64 `json:"member"`
	Name    string `json:"name"`
	Token   string `json:"token"`
	Founded bool   `json:"founded,omitempty"`
}

// TestDamagedRecords flips every bit of a record. Nothing may be read that was
// not written.
func TestDamagedRecords(t *testing.T) {
	want := identity{Format: 1, Cluster: 0xabcdef, Member: 0x123456, Name: "m0", Token: "token", Founded: true}
	text, err := Encode(want)
	if err != nil {
		t.Fatal(err)
	}
	for i := range 8 * len(text) {
		damaged := bytes.Clone(text)
		damaged[i/8] ^= 1 << (i % 8)
		var got identity
		if err := Decode(damaged, &got); err == nil && !reflect.DeepEqual(got, want) {
			t.Errorf("bit %d of %s was flipped, and %+v was read", i, text, got)
		}
	}
}

// Earlier versions write records without a checksum, and read those that have one.
func TestRecordsOfEarlierVersions(t *testing.T) {
	want := identity{Format: 1, Cluster: 1, Member: 2, Name: "m0", Token: "token"}
	for name, write := range map[string]func(any) ([]byte, error){
		"with a checksum": Encode,
		"without":         func(record any) ([]byte, error) { return json.MarshalIndent(record, "", "  ") },
	} {
		text, err := write(want)
		if err != nil {
			t.Fatal(err)
		}
		for reader, read := range map[string]func([]byte, any) error{"this version": Decode, "the first version": json.Unmarshal} {
			var got identity
			if err := read(text, &got); err != nil || !reflect.DeepEqual(got, want) {
				t.Errorf("%s read a record %s: %+v, error %v", reader, name, got, err)
			}
		}
	}
}
