package partial

import (
	"slices"
	"strings"

	"muster/provision/snapshot/kubeobject"
)

// creators returns the resources whose built-in controllers create and own objects of a resource.
func creators(resource string) []string {
	switch resource {
	case "pods":
		return []string{"replicasets", "statefulsets", "daemonsets", "jobs", "controllers"}
	case "replicasets":
		return []string{"deployments"}
	case "controllerrevisions":
		return []string{"statefulsets", "daemonsets"}
	case "endpointslices":
		return []string{kubeobject.Services}
	case "jobs":
		return []string{"cronjobs"}
	}
	return nil
}

// likelyOwners returns the keys that can own an encrypted object. A built-in controller names an
// object after its owner, with one suffix.
func likelyOwners(k kubeobject.Key) (keys []string) {
	if end := strings.LastIndexByte(k.Name, '-'); end > 0 {
		for _, resource := range creators(k.Resource) {
			keys = append(keys, k.Sibling(resource, k.Name[:end]))
		}
	}
	return keys
}

// likelyStatefulSets returns the keys of the StatefulSets that can have created a claim, which they name TEMPLATE-SET-ORDINAL.
func likelyStatefulSets(claim kubeobject.Key) (keys []string) {
	words := strings.Split(claim.Name, "-")
	for first := 1; first < len(words)-1; first++ {
		keys = append(keys, claim.Sibling("statefulsets", strings.Join(words[first:len(words)-1], "-")))
	}
	return keys
}

// linkOwners sets the owners of the dependents to keys of the candidates.
func linkOwners(dependents, candidates versions) {
	byUID := map[string]string{}
	for key, v := range candidates {
		byUID[v.key.Root+v.UID] = key
	}
	for _, v := range dependents {
		v.owners = nil
		if v.encrypted() {
			v.owners = slices.DeleteFunc(likelyOwners(v.key), func(key string) bool { return candidates[key] == nil })
		}
		for _, owner := range v.Owners {
			v.owners = append(v.owners, byUID[v.key.Root+owner.UID])
		}
	}
}

// required returns the key and the UID of the object without which a controller deletes this one,
// although it is no owner. Any UID will do if that is empty.
func (v *version) required() (key, uid string) {
	switch {
	case v.Account.Name != "":
		return v.key.Sibling("serviceaccounts", v.Account.Name), v.Account.UID
	case v.Claim.UID != "" && !v.Retained:
		return v.key.Prefix(kubeobject.Claims) + v.Claim.Namespace + "/" + v.Claim.Name, v.Claim.UID
	}
	return "", ""
}

func (v *version) volumeKey() string { return v.key.Prefix(kubeobject.Volumes) + v.Volume }

func (v *version) defaultAccountKey() string { return v.key.Sibling("serviceaccounts", "default") }

func (v *version) systemKey() string { return v.key.Prefix(kubeobject.Namespaces) + "kube-system" }

// consulted returns the keys, other than known owners, that the rules read to judge an object.
func (v *version) consulted() []string {
	if v.key.Root == "" {
		return nil
	}
	keys := append(v.key.Containers(), v.systemKey(), v.defaultAccountKey())
	if key, _ := v.required(); key != "" {
		keys = append(keys, key)
	}
	if v.Volume != "" {
		keys = append(keys, v.volumeKey())
	}
	if v.encrypted() {
		keys = append(keys, likelyOwners(v.key)...)
	}
	return keys
}
