package etcdapi

import (
	"net/http"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"google.golang.org/grpc/status"
)

// RootOnly lets only users with the role root reach a handler while auth is enabled. Nil stays nil.
func RootOnly(c Config, next http.Handler) http.Handler {
	if next == nil {
		return nil
	}
	a := &api{store: c.Store, access: c.Access}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := a.admit(asCall(r), needRoot); err != nil {
			refuseHTTP(w, err)
			return
		}
		next.ServeHTTP(w, r)
	})
}

func refuseHTTP(w http.ResponseWriter, err error) {
	refusal := status.Convert(wireError(err))
	http.Error(w, refusal.Message(), runtime.HTTPStatusFromCode(refusal.Code()))
}
