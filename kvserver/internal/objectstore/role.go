package objectstore

import (
	"context"
	"net/http"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

// role provides the keys of the role of the machine, which expire.
type role struct{ credentials.IAM }

func (e Environment) role() *role {
	r := &role{e.Role}
	r.Client = &http.Client{Timeout: requestTimeout} // never through the proxy of the store
	if e.Dial != nil {
		r.Client.Transport = &http.Transport{DialContext: e.Dial}
	}
	return r
}

// RetrieveWithCredContext implements credentials.Provider. minio-go calls it with the lock of the keys and
// the context of a request to the store. A hook in that context that uses the store would wait for ever.
func (r *role) RetrieveWithCredContext(c *credentials.CredContext) (credentials.Value, error) {
	return r.IAM.RetrieveWithCredContext(&credentials.CredContext{Context: withoutValues{c.Context}})
}

type withoutValues struct{ context.Context }

func (withoutValues) Value(any) any { return nil }
