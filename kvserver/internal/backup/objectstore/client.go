package objectstore

import (
	"cmp"
	"context"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"gopkg.in/ini.v1"

	"muster/kvserver/hint"
)

// BucketConfig has the fields of archive.Place, which documents and checks them.
type BucketConfig struct{ URL, Endpoint, Credentials, CA, Region, Addressing, Proxy string }

const (
	awsEndpoint = "https://s3.amazonaws.com"
	// tries of one request have growing pauses between them. Callers repeat whole operations.
	tries = 4
	// Connections to a bucket stay open for requests that run at the same time.
	Connections = 32
)

// Environment is what a bucket uses of its machine. Only tests need another one than the zero value.
type Environment struct {
	// Role says where the keys of the machine come from, unless the AWS variables do.
	Role credentials.IAM
	// Dial, unless nil, makes every connection: to the store, and for the keys.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
}

// OpenBucket returns the store in a bucket. It does not contact it.
func (e Environment) OpenBucket(c BucketConfig) (Store, error) {
	place, err := url.Parse(c.URL)
	if err != nil {
		return nil, err
	}
	endpoint, err := url.Parse(cmp.Or(c.Endpoint, awsEndpoint))
	if err != nil {
		return nil, err
	}
	transport, err := c.transport()
	if err != nil {
		return nil, err
	}
	if e.Dial != nil {
		transport.DialContext = e.Dial
	}
	keys := credentials.New(e.role())
	if c.Credentials != "" {
		keys = credentials.New(&keyFile{credentials.FileAWSCredentials{Filename: c.Credentials}})
	}
	client, err := minio.NewCore(endpoint.Host, &minio.Options{
		Creds: keys, Secure: endpoint.Scheme == "https", Transport: unsignedRefusal{regionFinder{watchedTransport{transport}}}, Region: c.Region, MaxRetries: tries,
		BucketLookup: map[string]minio.BucketLookupType{"path": minio.BucketLookupPath, "virtual": minio.BucketLookupDNS}[c.Addressing],
	})
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", c.URL, err)
	}
	b := &bucket{client: client, name: place.Host}
	if prefix := strings.Trim(path.Clean("/"+place.Path), "/"); prefix != "" {
		b.prefix = prefix + "/"
	}
	return b, nil
}

func (c BucketConfig) transport() (*http.Transport, error) {
	transport, err := minio.DefaultTransport(true)
	if err != nil {
		return nil, err
	}
	transport.MaxIdleConnsPerHost = Connections
	if c.Proxy != "" {
		proxy, err := url.Parse(c.Proxy)
		if err != nil {
			return nil, err
		}
		transport.Proxy = http.ProxyURL(proxy)
	}
	if c.CA == "" {
		return transport, nil
	}
	text, err := os.ReadFile(c.CA)
	if err != nil {
		return nil, fmt.Errorf("read the CA of the S3 service: %w", err)
	}
	roots, err := x509.SystemCertPool()
	if err != nil {
		roots = x509.NewCertPool()
	}
	if !roots.AppendCertsFromPEM(text) {
		return nil, hint.Add(fmt.Errorf("%s has no certificate", c.CA), "use the certificate of the S3 service's CA, in PEM format")
	}
	transport.TLSClientConfig.RootCAs = roots
	return transport, nil
}

// keyFile reads the profile that AWS_PROFILE names, or else the default one, or else the only one.
// minio-go's own reader ends a secret at a # or a semicolon.
type keyFile struct{ credentials.FileAWSCredentials }

// RetrieveWithCredContext implements credentials.Provider.
func (f *keyFile) RetrieveWithCredContext(c *credentials.CredContext) (credentials.Value, error) {
	file, err := ini.LoadSources(ini.LoadOptions{SpaceBeforeInlineComment: true, InsensitiveKeys: true, SkipUnrecognizableLines: true}, f.Filename)
	if err != nil {
		return credentials.Value{}, hint.Add(fmt.Errorf("read the S3 credentials: %w", err), "correct %s", f.Filename)
	}
	profiles := slices.DeleteFunc(file.Sections(), func(s *ini.Section) bool { return len(s.Keys()) == 0 })
	for _, name := range []string{os.Getenv("AWS_PROFILE"), "default"} {
		if at := slices.IndexFunc(profiles, func(s *ini.Section) bool { return strings.TrimPrefix(s.Name(), "profile ") == name }); at >= 0 {
			profiles = profiles[at : at+1]
		}
	}
	if len(profiles) != 1 {
		return credentials.Value{}, hint.Add(fmt.Errorf("%s has no default profile", f.Filename),
			"set AWS_PROFILE to the profile with the keys for the bucket")
	}
	values := profiles[0].KeysHash()
	if values["aws_access_key_id"] == "" || values["aws_secret_access_key"] == "" { // another program may provide them
		f.Profile = profiles[0].Name()
		return f.FileAWSCredentials.RetrieveWithCredContext(c)
	}
	return credentials.Value{
		AccessKeyID: values["aws_access_key_id"], SecretAccessKey: values["aws_secret_access_key"],
		SessionToken: values["aws_session_token"], SignerType: credentials.SignatureV4,
	}, nil
}
