//go:build storagedata

// Command storagedata prints the sample objects of Kubernetes' own storage test for a namespace, as
// JSON. Its import compiles most of Kubernetes, so a build tag leaves it to make test-kubernetes.
package main

import (
	"encoding/json"
	"os"

	"k8s.io/kubernetes/test/integration/etcd"
)

func main() {
	var samples []map[string]any
	for resource, data := range etcd.GetEtcdStorageDataForNamespace(os.Args[1]) {
		samples = append(samples, map[string]any{
			"Resource": resource, "Stub": data.Stub, "Key": data.ExpectedEtcdPath, "Prerequisites": data.Prerequisites,
		})
	}
	if err := json.NewEncoder(os.Stdout).Encode(samples); err != nil {
		panic(err)
	}
}
