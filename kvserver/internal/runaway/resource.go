package runaway

import (
	"bytes"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
)

// resourceOf returns the prefix of the resource of a key: /registry/pods/, or with an API group
// /registry/example.com/widgets/. Another key belongs to its first two directories. A vital key is
// never refused.
func resourceOf(key []byte) (prefix []byte, vital bool) {
	const registry = "/registry/"
	end := 0
	next := func() []byte {
		begin := end
		if end < len(key) {
			if i := bytes.IndexByte(key[end+1:], '/'); i >= 0 {
				end += i + 2
			}
		}
		return key[begin:end]
	}
	if at := bytes.Index(key, []byte(registry)); at >= 0 {
		end = at + len(registry)
	} else {
		next()
	}
	if bytes.IndexByte(next(), '.') >= 0 {
		next()
	}
	// Below an unknown --etcd-prefix the resource can be any directory.
	known := key
	if bytes.HasPrefix(key, []byte(registry)) {
		known = key[:end]
	}
	return key[:end], string(key) == "compact_rev_key" || slices.ContainsFunc(
		[]string{"/leases/", "/minions/", "/masterleases/", "/peerserverleases/"},
		func(name string) bool { return bytes.Contains(known, []byte(name)) })
}

// isTerminating reports whether a value is a Kubernetes object with a deletionTimestamp. It is false
// for an encrypted one.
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
