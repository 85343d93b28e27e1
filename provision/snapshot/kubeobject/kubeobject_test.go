package kubeobject

import (
	"reflect"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
)

func text(field protowire.Number, content ...string) string {
	return string(protowire.AppendString(protowire.AppendTag(nil, field, protowire.BytesType), strings.Join(content, "")))
}

func number(field protowire.Number, n uint64) string {
	return string(protowire.AppendVarint(protowire.AppendTag(nil, field, protowire.VarintType), n))
}

func stored(kind, metadata string, spec ...string) string {
	return "k8s\x00" + text(1, text(1, "v1"), text(2, kind)) + text(2, text(1, text(5, "u"), metadata), text(2, spec...))
}

func TestParse(t *testing.T) {
	pod := stored("Pod", text(9, number(1, 1_800_000_000))+text(13, text(3, "web"), text(4, "w")), text(3, "Always"))
	for name, test := range map[string]struct {
		value string
		want  Object
	}{
		"protobuf": {pod, Object{UID: "u", Deleting: true, Owners: []Owner{{"web", "w"}}}},
		"service": {
			stored("Service", "", text(1, number(5, 30080)), text(1, number(5, 0)), text(3, "10.0.0.1"), number(12, 30081), text(18, "10.0.0.1"), text(18, "fd00::1")),
			Object{UID: "u", Addresses: []string{"cluster IP 10.0.0.1", "cluster IP fd00::1", "node port 30081", "node port 30080"}},
		},
		"headless service": {stored("Service", "", text(3, "None"), text(18, "None")), Object{UID: "u"}},
		"claim":            {stored("PersistentVolumeClaim", "", text(3, "disk")), Object{UID: "u", Volume: "disk"}},
		"JSON":             {`{"metadata":{"uid":"u","deletionTimestamp":null,"ownerReferences":[{"name":"web","uid":"w"}]}}`, Object{UID: "u", Owners: []Owner{{"web", "w"}}}},
		"service as JSON": {
			`{"apiVersion":"v1","kind":"Service","spec":{"clusterIP":"10.0.0.1","ports":[{"nodePort":30080},{}]}}`,
			Object{APIVersion: "v1", Addresses: []string{"cluster IP 10.0.0.1", "node port 30080"}},
		},
		"claim as JSON":  {`{"apiVersion":"v1","kind":"PersistentVolumeClaim","spec":{"volumeName":"disk"}}`, Object{APIVersion: "v1", Volume: "disk"}},
		"custom Service": {`{"apiVersion":"example.com/v1","kind":"Service","metadata":{"uid":"u"},"spec":{"clusterIP":"10.0.0.1"}}`, Object{APIVersion: "example.com/v1", UID: "u"}},
		"encrypted":      {"k8s:enc:kms:v2:vault:cipher:text", Object{EncryptedWith: "kms:v2:vault"}},
		"KMS":            {"k8s:enc:kms:v2:vault:" + text(1, "a:b") + text(2, "id"), Object{EncryptedWith: "kms:v2:vault:id"}},
		"CBOR":           {"\xd9\xd9\xf7\xa1\x48metadata\xa1\x43uid\x41u", Object{UID: "u"}},
		"volume":         {stored("PersistentVolume", "", text(4, text(2, "n"), text(3, "c"), text(4, "1")), text(5, "Retain")), Object{UID: "u", Claim: Reference{"n", "c", "1"}, Retained: true}},
		"cut off":        {pod[:len(pod)-1], Object{}},
		"only a prefix":  {"k8s:enc:", Object{}},
		"no object":      {`{"metadata":1}`, Object{}},
	} {
		if got := Parse([]byte(test.value)); !reflect.DeepEqual(got, test.want) {
			t.Errorf("%s: %+v, want %+v", name, got, test.want)
		}
	}
}

func TestRollout(t *testing.T) {
	for kind, object := range map[string]string{
		"ReplicaSet":         text(1, text(12, text(1, "deployment.kubernetes.io/revision"), text(2, "12"))),
		"ControllerRevision": number(3, 12),
	} {
		if got := Parse([]byte("k8s\x00" + text(1, text(1, "apps/v1"), text(2, kind)) + text(2, object))); got.Rollout != 12 {
			t.Errorf("%s: %+v", kind, got)
		}
	}
}

func TestReserve(t *testing.T) {
	for addresses, want := range map[string]string{"30000-32767": "\x02\x01", "10.96.0.0/12": "\x05", "fd00::/108": "\x03", "1-2": "\x01"} {
		table := func(bits string) string {
			return "k8s\x00" + text(1, "type") + text(2, text(2, addresses), text(3, bits))
		}
		a := ParseAllocation([]byte(table("\x01")))
		for _, address := range []string{"node port 30009", "node port 80", "cluster IP 10.96.0.3", "cluster IP fd00::2"} {
			a.Reserve(address)
		}
		if got := string(a.Value()); got != table(want) {
			t.Errorf("%s: %q, want %q", addresses, got, table(want))
		}
	}
}
