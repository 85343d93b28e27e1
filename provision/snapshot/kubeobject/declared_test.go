package kubeobject

import (
	"bytes"
	"encoding/json"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
)

func TestRedeclare(t *testing.T) {
	document := func(spec, status string, generation uint64) any {
		return map[string]any{"spec": spec, "status": status, "metadata": map[string]any{"uid": "u", "generation": generation}}
	}
	protobuf := func(kind string) func(string, string, uint64) []byte {
		return func(spec, status string, generation uint64) []byte {
			var empty message
			meta := protowire.AppendVarint(protowire.AppendTag(empty.with(5, message("u")), generationField, protowire.VarintType), generation)
			object := empty.with(2, message(spec)).with(metadataField, meta).with(statusField, message(status))
			return append([]byte(protobufMagic), empty.with(1, empty.with(2, message(kind))).with(rawField, object)...)
		}
	}
	for format, encode := range map[string]func(spec, status string, generation uint64) []byte{
		"protobuf": protobuf("CronJob"),
		"JSON": func(spec, status string, generation uint64) []byte {
			value, _ := json.Marshal(document(spec, status, generation))
			return value
		},
		"CBOR": func(spec, status string, generation uint64) []byte {
			value, _ := marshalCBOR(document(spec, status, generation))
			return append([]byte(cborMagic), value...)
		},
	} {
		old, now, want := encode("good", "running", 1), encode("bad", "done", 5), encode("good", "done", 6)
		if got, ok := Redeclare(old, now); !ok || !bytes.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", format, got, want)
		}
		if !SameDeclaration(old, want) || SameDeclaration(now, want) {
			t.Errorf("%s: the declarations are compared wrongly", format)
		}
	}
	old, now := protobuf("ConfigMap")("data", "old binary data", 0), protobuf("ConfigMap")("data", "new binary data", 0)
	if got, _ := Redeclare(old, now); !bytes.Equal(got, old) || SameDeclaration(old, now) {
		t.Errorf("the data of a ConfigMap was taken for a status: %q", got)
	}
}
