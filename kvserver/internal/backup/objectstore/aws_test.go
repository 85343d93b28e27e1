package objectstore

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"muster/kvserver/hint"
)

// dialOnly keeps a test away from the real services of AWS.
func dialOnly(t *testing.T, server *httptest.Server) func(context.Context, string, string) (net.Conn, error) {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		if address != server.Listener.Addr().String() {
			t.Errorf("the client dials %s", address)
			return nil, net.ErrClosed
		}
		return new(net.Dialer).DialContext(ctx, network, address)
	}
}

func TestAnswersOfAWS(t *testing.T) {
	const elsewhere = "IllegalLocationConstraintException"
	for name, c := range map[string]struct {
		status                      int
		code, message, region, hint string
		noKeys                      bool
	}{
		"newer region":   {status: 400, code: elsewhere, region: "eu-south-1"},
		"unnamed region": {status: 400, code: elsewhere, hint: "backup.region"},
		"no KMS actions": {status: 403, code: "AccessDenied", message: "not authorized to perform: kms:GenerateDataKey", hint: "kms:Decrypt"},
		"disabled key":   {status: 400, code: "KMS.DisabledException", hint: "KMS key"},
		"no role":        {status: 403, code: "AccessDenied", noKeys: true, hint: "give the machine a role"},
		"weak keys":      {status: 403, code: "AccessDenied", hint: "check the keys"},
	} {
		t.Run(name, func(t *testing.T) {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if strings.Contains(r.Header.Get("Authorization"), "/eu-south-1/") {
					fmt.Fprint(w, "<ListBucketResult></ListBucketResult>")
					return
				}
				w.Header().Set("X-Amz-Bucket-Region", c.region)
				w.WriteHeader(c.status)
				fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%s</Message></Error>", c.code, c.message)
			}))
			defer server.Close()
			config := BucketConfig{URL: "s3://bucket/prod", Endpoint: server.URL}
			if !c.noKeys {
				config.Credentials = keysFile(t, idAndSecret+"secret")
			}
			store, err := Environment{Role: credentials.IAM{Endpoint: server.URL}, Dial: dialOnly(t, server)}.OpenBucket(config)
			check(t, err)
			if _, err = store.List(t.Context()); (err == nil) != (c.hint == "") || !strings.Contains(hint.Of(err), c.hint) {
				t.Errorf("%v; hint: %s", err, hint.Of(err))
			}
		})
	}
}
