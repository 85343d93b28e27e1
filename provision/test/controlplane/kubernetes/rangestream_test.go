package kubernetes

import (
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// listsByRangeStream verifies with the counters of both sides that lists use RangeStream. A
// kube-apiserver falls back to Range without an error, so correct lists alone do not show it.
func listsByRangeStream(t *testing.T, a *apiserver) {
	streams := func() (sent, served float64) {
		metrics, err := a.discovery.RESTClient().Get().AbsPath("/metrics").DoRaw(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		labels := []string{`operation="listStream"`, `resource="events"`}
		return sum(t, string(metrics), "etcd_requests_total", labels...) - sum(t, string(metrics), "etcd_request_errors_total", labels...),
			sum(t, a.store.metrics(t), "grpc_server_handled_total", `grpc_method="RangeStream"`, `grpc_code="OK"`)
	}
	// Events have no watch cache, so the store serves every list. These need several messages.
	const objects = 40
	a.makeNamespace(t, "streams")
	events, message := a.clients.CoreV1().Events("streams"), strings.Repeat("x", 100_000)
	for i := range objects {
		event := &corev1.Event{
			ObjectMeta:     metav1.ObjectMeta{Name: fmt.Sprintf("event-%02d", i)},
			InvolvedObject: corev1.ObjectReference{Namespace: "streams"}, Message: message,
		}
		if _, err := events.Create(t.Context(), event, metav1.CreateOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	sentBefore, servedBefore := streams()
	list, err := events.List(t.Context(), metav1.ListOptions{})
	if err != nil {
		t.Fatal(err)
	}
	for i, event := range list.Items {
		if event.Name != fmt.Sprintf("event-%02d", i) || event.Message != message {
			t.Errorf("item %d is %s, with a message of %d bytes", i, event.Name, len(event.Message))
		}
	}
	sent, served := streams()
	t.Logf("%s has served %g calls of RangeStream", a.store.name, served)
	if len(list.Items) != objects || sent <= sentBefore || served <= servedBefore {
		t.Errorf("%d of %d events were listed; the kube-apiserver counts %g successful streams for that, the store %g",
			len(list.Items), objects, sent-sentBefore, served-servedBefore)
	}
	if err := events.DeleteCollection(t.Context(), metav1.DeleteOptions{}, metav1.ListOptions{}); err != nil {
		t.Fatal(err)
	}
}
