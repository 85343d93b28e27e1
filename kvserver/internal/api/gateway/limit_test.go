package gateway

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestOpenRequestsShareOneLimit(t *testing.T) {
	const large = 1 << 20
	var handler http.Handler
	var meanwhile func()
	send := func(size int) int {
		answer := httptest.NewRecorder()
		handler.ServeHTTP(answer, httptest.NewRequest(http.MethodPost, "/", strings.NewReader(strings.Repeat(" ", size))))
		return answer.Code
	}
	handler = limitOpen(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, err := io.Copy(io.Discard, r.Body); err != nil {
			w.WriteHeader(http.StatusBadRequest)
		}
		if run := meanwhile; run != nil {
			meanwhile = nil
			run()
		}
	}), large)
	meanwhile = func() {
		if second, small := send(large), send(100); second != http.StatusBadRequest || small != http.StatusOK {
			t.Errorf("beside a large request, another gets %d, and a small one %d", second, small)
		}
	}
	if first, later := send(large), send(large); first != http.StatusOK || later != http.StatusOK {
		t.Errorf("large requests in turn get %d and %d", first, later)
	}
}
