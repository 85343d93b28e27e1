package growthlimit

import (
	"bytes"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
)

const registry = "/registry/"

// resourceOf returns the widest prefix by which a key can be limited: /registry/pods/, or with an
// API group /registry/example.com/widgets/. It is empty for a key of another layout. A vital key is
// never refused.
func resourceOf(key []byte) (prefix []byte, vital bool) {
	if at := bytes.Index(key, []byte(registry)); at >= 0 {
		begin := at + len(registry)
		end := nextDirectory(key, begin)
		if bytes.IndexByte(key[begin:end], '.') >= 0 {
			end = nextDirectory(key, end)
		}
		if end > begin {
			prefix = key[:end]
		}
	}
	// Below an unknown --etcd-prefix the resource can be any directory.
	known := key
	if bytes.HasPrefix(key, []byte(registry)) {
		known = prefix
	}
	return prefix, string(key) == "compact_rev_key" || slices.ContainsFunc(
		[]string{"/leases/", "/minions/", "/masterleases/", "/peerserverleases/"},
		func(name string) bool { return bytes.Contains(known, []byte(name)) })
}

// nextDirectory returns the end of the directory of a key that starts at begin, or begin if there is
// none. In a key without slashes, colons separate the directories.
func nextDirectory(key []byte, begin int) int {
	separator := byte('/')
	if bytes.IndexByte(key, separator) < 0 {
		separator = ':'
	}
	if key = key[:min(len(key), maxPrefixBytes)]; begin < len(key) {
		if i := bytes.IndexByte(key[begin+1:], separator); i >= 0 {
			return begin + i + 2
		}
	}
	return begin
}

// isTerminating reports whether a value is a Kubernetes object with a deletionTimestamp. It is false
// for an encrypted or compressed one.
func isTerminating(value []byte) bool {
	const raw, metadata, deletionTimestamp = 2, 1, 9
	if envelope, ok := bytes.CutPrefix(value, []byte("k8s\x00")); ok {
		return field(field(field(envelope, raw), metadata), deletionTimestamp) != nil
	}
	return bytes.Contains(value, []byte(`"deletionTimestamp":"`))
}

// field returns nil if a protocol buffer has no such field.
func field(message []byte, wanted protowire.Number) []byte {
	for {
		number, kind, length := protowire.ConsumeField(message)
		if length < 0 {
			return nil
		}
		if number == wanted && kind == protowire.BytesType {
			value, _ := protowire.ConsumeBytes(message[protowire.SizeTag(number):])
			return value
		}
		message = message[length:]
	}
}
