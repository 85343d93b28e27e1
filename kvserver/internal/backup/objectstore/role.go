package objectstore

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"muster/kvserver/hint"
)

// roleTimeout is short, because all requests to the store wait for a renewal.
const roleTimeout = 10 * time.Second

// role provides the keys in the AWS variables, or else those of the role of the machine, which expire.
type role struct {
	credentials.IAM
	keys credentials.Value // the last ones of the role
}

func (e Environment) role() *role {
	r := &role{IAM: e.Role}
	r.Client = &http.Client{Timeout: roleTimeout} // never through the proxy of the store
	if e.Dial != nil {
		r.Client.Transport = &http.Transport{DialContext: e.Dial}
	}
	if r.CurrentTime == nil {
		r.CurrentTime = time.Now
	}
	return r
}

// RetrieveWithCredContext implements credentials.Provider. minio-go calls it with the lock of the keys and
// the context of a request to the store. A hook in that context that uses the store would wait for ever.
func (r *role) RetrieveWithCredContext(c *credentials.CredContext) (credentials.Value, error) {
	if keys, err := new(credentials.EnvAWS).RetrieveWithCredContext(c); err == nil && keys.AccessKeyID+keys.SecretAccessKey != "" {
		return keys, nil
	}
	keys, err := r.IAM.RetrieveWithCredContext(&credentials.CredContext{Context: withoutValues{c.Context}})
	switch left := r.keys.Expiration.Sub(r.CurrentTime()); {
	case err == nil:
		r.keys = keys
	case r.keys.AccessKeyID == "": // the machine may have no role, and the store may need no keys
		return credentials.Value{SignerType: credentials.SignatureAnonymous}, nil
	case left > 0: // a renewal begins before the keys expire
		r.SetExpiration(r.keys.Expiration, left/2)
	default:
		return credentials.Value{}, hint.Add(unavailable{fmt.Errorf("the keys of the machine's role have expired, and cannot be renewed: %w", err)},
			"check that the machine still has its role, and reaches the service that issues the keys")
	}
	return r.keys, nil
}

type withoutValues struct{ context.Context }

func (withoutValues) Value(any) any { return nil }
