package partialrestore

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
)

const (
	namespaces  = "/api/v1/namespaces"
	volumes     = "/api/v1/persistentvolumes"
	definitions = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
	claims      = "persistentvolumeclaims"
)

// path returns the URL of a resource. Each namespace has a group of its own for widgets.
func path(namespace, resource string) string {
	const apps = "apis/apps"
	group := map[string]string{
		"deployments": apps, "replicasets": apps, "statefulsets": apps, "controllerrevisions": apps, "jobs": "apis/batch",
		"endpointslices": "apis/discovery.k8s.io", "widgets": "apis/" + namespace + ".test",
	}[resource]
	return "/" + cmp.Or(group, "api") + "/v1/namespaces/" + namespace + "/" + resource
}

// application is a namespace with random content.
type application struct {
	*plane
	seed      uint64
	namespace string
	nodePort  int
}

func (a *application) definition() string { return "widgets." + a.namespace + ".test" }

// deploy creates the missing objects, as a pipeline does. They are the same each time.
func (a *application) deploy(t *testing.T) {
	random := rand.New(rand.NewPCG(a.seed, 1))
	either := func(choices ...string) string { return choices[random.IntN(len(choices))] }
	create := func(resource, format string, args ...any) string {
		return a.create(t, path(a.namespace, resource), format, args...).Metadata.UID
	}
	a.create(t, namespaces, `{metadata: {name: %s}}`, a.namespace)
	a.create(t, definitions, `{metadata: {name: %s}, spec: {group: %s.test, scope: Namespaced, names: {plural: widgets, kind: Widget},
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]}}`, a.definition(), a.namespace)
	eventually(t, "the definition and the ServiceAccount", func() bool {
		return a.exists(path(a.namespace, "widgets")) && a.exists(path(a.namespace, "serviceaccounts")+"/default")
	})
	owner := ""
	for i := range 1 + random.IntN(4) {
		uid := create("widgets", `{apiVersion: %s.test/v1, kind: Widget, metadata: {name: w%d, ownerReferences: [%s], finalizers: [%s]}}`, a.namespace, i, either("", owner), either("", "muster.test/hold"))
		owner = cmp.Or(owner, fmt.Sprintf("{apiVersion: %s.test/v1, kind: Widget, name: w%d, uid: %q}", a.namespace, i, uid))
	}
	create("configmaps", `{metadata: {name: settings}, data: {state: old}}`)
	create("configmaps", `{metadata: {name: owned, ownerReferences: [%s]}}`, owner)
	create("secrets", helmRecord, 1)
	create("serviceaccounts", `{metadata: {name: robot}}`)
	create("secrets", `{metadata: {name: a-token, annotations: {kubernetes.io/service-account.name: robot}}, type: kubernetes.io/service-account-token}`)
	for i := range []int{1, 2, 3, 5, 8, 300}[random.IntN(6)] {
		create("secrets", `{metadata: {name: s%d}, stringData: {password: secret}}`, i)
	}
	claim := func() string {
		return `{metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}, storageClassName: ` + either("delete", "retain") + `}}`
	}
	pods := func(name, spec string) string {
		return fmt.Sprintf(`selector: {matchLabels: {app: %s}}, template: {metadata: {labels: {app: %[1]s}}, spec: {%s}}`, name, spec)
	}
	replicas := 1 + random.IntN(3)
	create(claims, "%s", claim())
	create("deployments", `{metadata: {name: web, ownerReferences: [%s]}, spec: {replicas: %d, %s}}`, either("", "", owner), replicas, pods("web", runningPod))
	create("statefulsets", `{metadata: {name: db}, spec: {%s, volumeClaimTemplates: [%s], podManagementPolicy: Parallel,
  persistentVolumeClaimRetentionPolicy: {whenScaled: Delete, whenDeleted: %s}}}`, pods("db", "containers: [{name: c, image: none}]"), claim(), either("Retain", "Delete"))
	create("jobs", `{metadata: {name: once}, spec: {template: {spec: {restartPolicy: Never, containers: [{name: c, image: none}]}}}}`)
	create("services", `{metadata: {name: web}, spec: {selector: {app: web}, ports: [{port: 80}]}}`)
	create("services", "%s", a.nodePortService("public"))
	eventually(t, "the Pods and the volumes", func() bool {
		all := a.list(t, path(a.namespace, claims))
		return len(all) == 2 && all[0].Status.Phase == "Bound" && all[1].Status.Phase == "Bound" && len(a.list(t, path(a.namespace, "pods"))) == replicas+2
	})
	a.awaitRollout(t)
}

const helmRecord = `{metadata: {name: sh.helm.release.v1.web.v%d, labels: {owner: helm, name: web, status: deployed}}}`

// upgrade rolls out other Pods as Helm does, and lets the Job finish. Objects that were not restored are missing.
func (a *application) upgrade(t *testing.T) {
	a.request(http.MethodPatch, path(a.namespace, "deployments")+"/web", `{"spec":{"template":{"metadata":{"labels":{"version":"bad"}}}}}`)
	a.request(http.MethodPatch, path(a.namespace, "secrets")+"/sh.helm.release.v1.web.v1", `{"metadata":{"labels":{"status":"superseded"}}}`)
	a.create(t, path(a.namespace, "secrets"), helmRecord, 2)
	for _, pod := range a.list(t, path(a.namespace, "pods")+"?labelSelector=job-name") {
		a.must(t, http.MethodPatch, path(a.namespace, "pods")+"/"+pod.Metadata.Name+"/status", `{"status":{"phase":"Succeeded"}}`)
	}
	eventually(t, "the end of the Job", func() bool {
		return strings.Contains(string(a.must(t, http.MethodGet, path(a.namespace, "jobs")+"/once", "")), `"Complete"`)
	})
	a.awaitRollout(t)
}

func (a *application) awaitRollout(t *testing.T) {
	eventually(t, "the rollout", func() bool { return a.request.RolledOut(a.namespace) == nil })
}

func (a *application) nodePortService(name string) string {
	return fmt.Sprintf("metadata: {name: %s}\nspec: {type: NodePort, ports: [{port: 80, nodePort: %d}]}", name, a.nodePort)
}

// remove deletes an object, and waits until its dependents are gone too.
func (a *application) remove(t *testing.T, url string) {
	a.must(t, http.MethodDelete, url, "")
	eventually(t, "the deletion of "+url, func() bool {
		gone, all := !a.exists(url), a.objects(t)
		for name, o := range all {
			if o.Metadata.DeletionTimestamp != "" && strings.HasPrefix(name, "widgets/") {
				a.request(http.MethodPatch, path(a.namespace, "widgets")+"/"+o.Metadata.Name, `{"metadata":{"finalizers":null}}`)
			}
			gone = gone && o.Metadata.DeletionTimestamp == ""
		}
		return gone && len(all.orphans()) == 0
	})
}

// objects are by RESOURCE/NAME.
type objects map[string]object

func (a *application) objects(t *testing.T) objects {
	t.Helper()
	all := objects{}
	for _, resource := range []string{"widgets", "deployments", "replicasets", "statefulsets", "jobs", "pods", claims, "services", "serviceaccounts", "configmaps", "secrets"} {
		for _, o := range a.list(t, path(a.namespace, resource)) {
			all[resource+"/"+o.Metadata.Name] = o
		}
	}
	return all
}

func (all objects) hasUID(uid string) bool {
	for _, o := range all {
		if o.Metadata.UID == uid {
			return true
		}
	}
	return false
}

func (all objects) orphans() (names []string) {
	for name, o := range all {
		if owners := o.Metadata.OwnerReferences; len(owners) > 0 && !all.hasUID(owners[0].UID) || len(owners) == 0 && strings.HasPrefix(name, "pods/") {
			names = append(names, name)
		}
	}
	return names
}
