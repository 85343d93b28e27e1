package partial

import (
	"context"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"muster/provision/snapshot/kubeobject"
)

// checkEncryption doubts the values that the kube-apiserver may be unable to read. Its
// configuration is not in the store, so the evidence is a live value with the same provider and key.
func (p *Plan) checkEncryption(ctx context.Context, store *Store) error {
	const effect = "; if the kube-apiserver cannot read it, every list of the resource fails"
	type kind struct{ prefix, encryption string }
	inUse := map[kind]bool{}
	for _, key := range p.wanted.keys() {
		v := p.wanted[key]
		if !v.isObject() {
			continue
		}
		of := kind{v.key.Prefix(v.key.Resource), v.EncryptedWith}
		if _, known := inUse[of]; !known {
			var err error
			if inUse[of], err = p.encryptionInUse(ctx, store, v); err != nil {
				return err
			}
		}
		switch {
		case v.encrypted() && p.foreign(v):
			p.doubt(key, "another Kubernetes cluster has encrypted it"+effect)
		case inUse[of]:
		case v.encrypted():
			p.doubt(key, "it is encrypted with "+v.EncryptedWith+", which no live value of its resource uses"+effect)
		default:
			p.doubt(key, "it is not encrypted, but the live values are"+effect)
		}
	}
	return nil
}

// encryptionInUse looks at other resources only if that of the value is empty.
func (p *Plan) encryptionInUse(ctx context.Context, store *Store, v *version) (found bool, err error) {
	empty := true
	search := func(resource string) error {
		return store.each(ctx, v.key.Prefix(resource), func(kv *mvccpb.KeyValue) bool {
			empty, found = false, kubeobject.Parse(kv.Value).EncryptedWith == v.EncryptedWith
			return !found
		})
	}
	if err := search(v.key.Resource); err != nil || !empty {
		return found, err
	}
	if !v.encrypted() { // unless the encryption of all resources was turned on since
		old, now := p.source.related[v.systemKey()], p.present[v.systemKey()]
		return old == nil || now == nil || old.encrypted() || !now.encrypted(), nil
	}
	for _, resource := range []string{"secrets", "configmaps", kubeobject.Namespaces} {
		if err := search(resource); err != nil || found {
			return found, err
		}
	}
	return false, nil
}
