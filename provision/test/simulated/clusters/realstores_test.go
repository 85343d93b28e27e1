package clusters

import (
	"crypto/x509"
	"encoding/pem"
	"flag"
	"fmt"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"muster/kvserver/test/support/wait"
	"muster/provision/test/support/testenv"
)

var storePrograms = flag.String("s3-servers", "", "directory with the programs rclone and weed, for TestBackupInRealStores")

// realStore is an S3 server on loopback, with https and a private CA.
type realStore struct {
	t            *testing.T
	dir, address string
	command      []string
	process      *exec.Cmd
	client       *minio.Client
}

func (s *realStore) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *realStore) file(name string, content []byte) string {
	s.must(os.WriteFile(filepath.Join(s.dir, name), content, 0o600))
	return filepath.Join(s.dir, name)
}

func (s *realStore) freePorts(n int) (ports []int) {
	for range n {
		ports = append(ports, testenv.LocalPort(s.t))
	}
	return ports
}

// startRealStore starts rclone, or SeaweedFS with a versioned bucket under object lock.
func startRealStore(t *testing.T, program string) *realStore {
	s := &realStore{t: t, dir: t.TempDir(), command: []string{filepath.Join(*storePrograms, program)}}
	issuer := httptest.NewTLSServer(nil) // for its certificate
	issuer.Close()
	private, err := x509.MarshalPKCS8PrivateKey(issuer.TLS.Certificates[0].PrivateKey)
	s.must(err)
	cert := s.file("ca.pem", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: issuer.Certificate().Raw}))
	key := s.file("key.pem", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}))
	s.file("keys", []byte("[backup]\naws_access_key_id = muster\naws_secret_access_key = test-secret\n"))
	ports := s.freePorts(8)
	s.address = fmt.Sprint("127.0.0.1:", ports[0])
	locked := program == "weed"
	if locked {
		users := s.file("users.json", []byte(`{"identities": [{"name": "muster", "credentials": [{"accessKey": "muster", "secretKey": "test-secret"}], "actions": ["Admin"]}]}`))
		s.command = append(s.command, "server", "-dir", t.TempDir(), "-ip=127.0.0.1", "-master.telemetry=false", "-master.volumeSizeLimitMB=256", "-volume.max=32",
			"-s3", "-s3.port.iceberg=0", "-s3.config", users, "-s3.cert.file", cert, "-s3.key.file", key)
		for i, part := range []string{"s3", "master", "volume", "filer"} {
			s.command = append(s.command, fmt.Sprintf("-%s.port=%d", part, ports[2*i]), fmt.Sprintf("-%s.port.grpc=%d", part, ports[2*i+1]))
		}
	} else {
		s.command = append(s.command, "serve", "s3", t.TempDir(), "--config", os.DevNull, "--cache-dir", t.TempDir(), "--addr", s.address,
			"--auth-key", "muster,test-secret", "--cert", cert, "--key", key)
	}
	s.start()
	s.client, err = minio.New(s.address, &minio.Options{Creds: credentials.NewStaticV4("muster", "test-secret", ""), Secure: true, Transport: issuer.Client().Transport})
	s.must(err)
	wait.NoError(t, "the bucket", func() error {
		return s.client.MakeBucket(t.Context(), "backups", minio.MakeBucketOptions{ObjectLocking: locked})
	})
	if locked {
		s.must(s.client.SetObjectLockConfig(t.Context(), "backups", new(minio.Compliance), new(uint(1)), new(minio.Days)))
	}
	return s
}

func (s *realStore) start() {
	process := exec.CommandContext(s.t.Context(), s.command[0], s.command[1:]...)
	process.Dir = s.dir
	s.must(process.Start())
	s.t.Cleanup(func() { process.Wait() })
	s.process = process
}

// fail ends rclone, and makes SeaweedFS hang.
func (s *realStore) fail() (repair func()) {
	if strings.HasSuffix(s.command[0], "rclone") {
		s.must(s.process.Process.Kill())
		return s.start
	}
	s.must(s.process.Process.Signal(syscall.SIGSTOP))
	return func() { s.must(s.process.Process.Signal(syscall.SIGCONT)) }
}

// settings are the keys of an inventory's backup.
func (s *realStore) settings() string {
	return fmt.Sprintf("to: s3://backups/test, endpoint: 'https://%s', credentials: %[2]s/keys, ca: %[2]s/ca.pem", s.address, s.dir)
}

func (s *realStore) names(kind string) (names []string) {
	for o := range s.client.ListObjectsIter(s.t.Context(), "backups", minio.ListObjectsOptions{Recursive: true}) {
		if s.must(o.Err); strings.Contains(o.Key, "/"+kind+"-") {
			names = append(names, o.Key)
		}
	}
	return names
}
