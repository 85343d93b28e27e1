package httpapi

import (
	"net/http"
	"strings"
)

// NewMonitoringHandler serves a client with a monitoring certificate: /metrics, /condition, /health, /livez
// and /readyz. Everything else is forbidden, which a gRPC client reports as PermissionDenied.
func NewMonitoringHandler(config Config) http.Handler {
	mux := newMux(config)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		first, _, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
		switch first {
		case "metrics", "health", "livez", "readyz", "condition":
			mux.ServeHTTP(w, r)
		default:
			http.Error(w, "this certificate gives access to metrics and health only", http.StatusForbidden)
		}
	})
}
