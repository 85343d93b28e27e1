package partial

import (
	"maps"
	"slices"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"muster/provision/base/keyname"
	"muster/provision/snapshot/kubeobject"
)

// version is the state of a key in a snapshot or in the cluster.
type version struct {
	kubeobject.Object
	key               kubeobject.Key
	value             []byte
	created, revision int64
	leased            bool
	// oldStatus reports a reset that cannot keep the present status.
	oldStatus bool
	// owners are the keys of the owners; empty for an owner that was not found.
	owners []string
}

func newVersion(layout keyname.Layout, kv *mvccpb.KeyValue) *version {
	v := &version{key: kubeobject.ParseKey(layout, string(kv.Key)), value: kv.Value, created: kv.CreateRevision, revision: kv.ModRevision, leased: kv.Lease != 0}
	if v.key.Root != "" {
		v.Object = kubeobject.Parse(v.value)
	}
	return v
}

func (v *version) encrypted() bool { return v.EncryptedWith != "" }

// isObject reports whether a kube-apiserver has written the value.
func (v *version) isObject() bool { return v.UID != "" || v.encrypted() }

// versions are by key.
type versions map[string]*version

func newVersions(layout keyname.Layout, kvs []*mvccpb.KeyValue) versions {
	all := versions{}
	for _, kv := range kvs {
		all[string(kv.Key)] = newVersion(layout, kv)
	}
	return all
}

func (all versions) keys() []string { return slices.Sorted(maps.Keys(all)) }
