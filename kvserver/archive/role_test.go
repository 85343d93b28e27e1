package archive_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jonboulle/clockwork"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"muster/kvserver/internal/backup/objectstore"
	"muster/kvserver/test/support/wait"
)

// roleKinds are the ways in which a machine gets keys that expire.
var roleKinds = []string{"container", "web identity", "instance"}

const roleToken = "token"

// roleService issues keys whose session token is the time of their end.
type roleService struct {
	clock    clockwork.Clock
	lifetime time.Duration
	issued   atomic.Int64
	down     atomic.Bool
}

func (s *roleService) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	end := s.clock.Now().Add(s.lifetime).UTC().Format(time.RFC3339)
	hasSession := r.Header.Get(credentials.TokenRequestHeader) == roleToken
	switch {
	case s.down.Load():
		w.WriteHeader(http.StatusServiceUnavailable)
	case r.URL.Path == credentials.TokenPath:
		fmt.Fprint(w, roleToken)
	case r.URL.Path == credentials.DefaultIAMSecurityCredsPath && hasSession:
		fmt.Fprint(w, "backup")
	case r.URL.Path == credentials.DefaultIAMSecurityCredsPath+"backup" && hasSession, r.URL.Path == "/container":
		s.issued.Add(1)
		fmt.Fprintf(w, `{"Code": "Success", "AccessKeyId": "id", "SecretAccessKey": "secret", "Token": %q, "Expiration": %[1]q}`, end)
	case r.FormValue("WebIdentityToken") == roleToken:
		s.issued.Add(1)
		fmt.Fprintf(w, `<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><AssumeRoleWithWebIdentityResult><Credentials>
			<AccessKeyId>id</AccessKeyId><SecretAccessKey>secret</SecretAccessKey><SessionToken>%s</SessionToken><Expiration>%[1]s</Expiration>
			</Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`, end)
	default:
		http.NotFound(w, r)
	}
}

// useRole continues with a leader that has no credentials file. It can reach only the store and the returned service.
func (s *simulation) useRole(kind string, lifetime time.Duration) *roleService {
	service := &roleService{clock: s.truth, lifetime: lifetime}
	server := httptest.NewServer(service)
	s.Cleanup(server.Close)
	role := credentials.IAM{Expiry: credentials.Expiry{CurrentTime: s.truth.Now}, Endpoint: server.URL}
	switch kind {
	case "container":
		role.Endpoint += "/container"
		role.Container.CredentialsFullURI = role.Endpoint
	case "web identity":
		role.EKSIdentity.TokenFile = filepath.Join(s.TempDir(), "token")
		check(s.T, os.WriteFile(role.EKSIdentity.TokenFile, []byte(roleToken), 0o600))
	}
	s.role = &objectstore.Environment{Role: role, Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
		if "http://"+address != server.URL && "https://"+address != s.store.place.Endpoint {
			s.Errorf("the client dials %s", address)
			return nil, net.ErrClosed
		}
		return new(net.Dialer).DialContext(ctx, network, address)
	}}
	s.elect()
	return service
}

// TestMain keeps the keys and the role of the person who runs the tests out of them.
func TestMain(m *testing.M) {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			_ = os.Unsetenv(name)
		}
	}
	m.Run()
}

func TestKeysAreRenewedDuringAnUpload(t *testing.T) {
	t.Parallel()
	for _, kind := range roleKinds {
		t.Run(kind, func(t *testing.T) {
			s := newSimulation(t)
			service := s.useRole(kind, 3*time.Second)
			for range 12 {
				s.write()
				var err error
				wait.Closed(t, "the end of the interval", wait.Background(func() { err = s.step(t.Context()) }))
				check(t, err)
			}
			if n := service.issued.Load(); n < 4 {
				t.Errorf("keys were issued %d times", n)
			}
			s.mustRestore(time.Time{}, s.model)
		})
	}
}

func TestKeysAreUsedUntilTheyExpire(t *testing.T) {
	s := newSimulation(t)
	service := s.useRole("container", time.Hour)
	s.run(1, 0)
	service.down.Store(true)
	s.run(1, 55*time.Minute)
	s.truth.Advance(10 * time.Minute)
	s.write()
	if err := s.step(t.Context()); err == nil || !strings.Contains(err.Error(), "have expired, and cannot be renewed: 503") {
		t.Errorf("with expired keys: %v", err)
	}
	service.down.Store(false)
	s.run(1, 0)
}
