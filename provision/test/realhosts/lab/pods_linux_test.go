package lab

import (
	"crypto/rand"
	"fmt"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/provision/snapshot"
)

// savePods fills the cluster with made-up Pods, and saves a snapshot of about 200 MB. It does not use SSH.
func (h *hosts) savePods(file string, bytes int) {
	h.fillWithPods(bytes * 37 / 40) // the rest is keys and pages
	client := h.connect(0)
	defer client.Close() //nolint:errcheck // nothing is lost
	_, err := snapshot.PlaceFor(file, 0).Save(h.t.Context(), client, snapshot.Origin{Cluster: "lab", Member: h.names[0]})
	h.check(err)
}

func (h *hosts) countPods() int64 {
	client := h.connect(0)
	defer client.Close() //nolint:errcheck // nothing is lost
	pods, err := client.Get(h.t.Context(), "/registry/pods/", clientv3.WithPrefix(), clientv3.WithCountOnly())
	h.check(err)
	return pods.Count
}

func (h *hosts) fillWithPods(bytes int) {
	client := h.connect(0)
	defer client.Close() //nolint:errcheck // nothing is lost
	for written := 0; written < bytes; {
		var puts []clientv3.Op
		for range 100 {
			name := "web-" + rand.Text()[:10]
			value := madeUpPod(name)
			puts, written = append(puts, clientv3.OpPut("/registry/pods/default/"+name, value)), written+len(value)
		}
		_, err := client.Txn(h.t.Context()).Then(puts...).Commit()
		h.check(err)
	}
}

// madeUpPod has about 4 KB, of which an eighth is random, as IDs and digests are.
func madeUpPod(name string) string {
	var containers []string
	for i := range 4 {
		var env []string
		for j := range 8 {
			env = append(env, fmt.Sprintf(`{"name":"OPTION_%d","valueFrom":{"secretKeyRef":{"name":"web-options-%d","key":"option-%[1]d"}}}`, j, i))
		}
		containers = append(containers, fmt.Sprintf(`{"name":"part-%d","image":"example.com/web@sha256:%s","containerID":"containerd://%s","env":[%s]}`,
			i, rand.Text()+rand.Text(), rand.Text()+rand.Text(), strings.Join(env, ",")))
	}
	return fmt.Sprintf(`{"apiVersion":"v1","kind":"Pod","metadata":{"name":%q,"uid":%q},"spec":{"containers":[%s]}}`, name, rand.Text(), strings.Join(containers, ","))
}
