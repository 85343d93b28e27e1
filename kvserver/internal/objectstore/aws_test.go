package objectstore

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"muster/kvserver/hint"
)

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
			keys := credentials.NewStaticV4("id", "secret", "")
			if c.noKeys { // a chain in which no source has keys; the real one would ask the metadata service
				keys = credentials.NewChainCredentials(nil)
			}
			store, err := BucketConfig{URL: "s3://bucket/prod", Endpoint: server.URL}.open(keys)
			check(t, err)
			if _, err = store.List(t.Context()); (err == nil) != (c.hint == "") || !strings.Contains(hint.Of(err), c.hint) {
				t.Errorf("%v; hint: %s", err, hint.Of(err))
			}
		})
	}
}
