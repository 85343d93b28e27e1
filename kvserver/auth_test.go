package kvserver

import (
	"bytes"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"muster/kvserver/test/support/testclient"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"golang.org/x/crypto/bcrypt"
	"google.golang.org/grpc/metadata"
)

// record is a log that can be read while it is written.
type record struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (r *record) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.text.Write(p)
}

func (r *record) String() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.text.String()
}

// No file of the data directory contains a password, and the log contains neither
// passwords nor tokens (CVE-2021-28235).
func TestPasswordsStaySecret(t *testing.T) {
	t.Parallel()
	config, log := single(t), &record{}
	config.Logger = slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	config.BcryptCost = bcrypt.MinCost
	server, err := Start(config)
	if err != nil {
		t.Fatal(err)
	}
	nobody := testclient.Person{T: t, Conn: testclient.Connect(t, addressOf(server))}
	nobody.Enable()
	root := nobody.Login("root", "pass-root")
	auth := pb.NewAuthClient(root.Conn)
	without := &pb.AuthUserAddRequest{Name: "without", Password: "pass-without", Options: &authpb.UserAddOptions{NoPassword: true}}
	root.Must(auth.UserAdd(root.Ctx(), without))
	root.Must(auth.UserChangePassword(root.Ctx(), &pb.AuthUserChangePasswordRequest{Name: "u", Password: "pass-changed"}))
	u := nobody.Login("u", "pass-changed")
	_, err = auth.Authenticate(t.Context(), &pb.AuthenticateRequest{Name: "u", Password: "pass-wrong"})
	nobody.Expect(rpctypes.ErrGRPCAuthFailed, err)
	_, err = auth.UserAdd(root.Ctx(), &pb.AuthUserAddRequest{Name: "u", Password: "pass-refused"})
	root.Expect(rpctypes.ErrGRPCUserAlreadyExist, err)
	if err := server.Close(); err != nil {
		t.Fatal(err)
	}

	secrets := []string{"pass-root", "pass-u", "pass-without", "pass-changed", "pass-wrong", "pass-refused"}
	named := false
	err = filepath.WalkDir(config.DataDir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := os.ReadFile(path)
		named = named || bytes.Contains(content, []byte("without"))
		for _, secret := range secrets {
			if bytes.Contains(content, []byte(secret)) {
				t.Errorf("%s has the password %s", path, secret)
			}
		}
		return err
	})
	if err != nil || !named {
		t.Errorf("the files do not have the user either (%v), so the test shows nothing", err)
	}
	if !strings.Contains(log.String(), `msg="authentication failed" user=u from=127.`) {
		t.Error("the wrong password is not in the log")
	}
	for _, secret := range append(secrets, root.Token, u.Token) {
		if strings.Contains(log.String(), secret) {
			t.Errorf("the log has %s", secret)
		}
	}
}

// The common name of a client certificate is the user, unless the request has a token.
// Requests from the JSON gateway have no user (CVE-2018-16886).
func TestCertificateNamesTheUser(t *testing.T) {
	t.Parallel()
	config := single(t)
	config.ListenClientURLs = []string{"https://127.0.0.1:0"}
	config.AdvertiseClientURLs = config.ListenClientURLs
	files, clientTLS, name := testclient.Certificates(t)
	config.ClientTLS = files
	client := testclient.ConnectTLS(t, addressOf(running(t, config)), clientTLS)
	auth := pb.NewAuthClient(client.Conn)
	client.Enable()
	client.Get("k", rpctypes.ErrGRPCPermissionDenied) // somebody, but unknown
	root := client.Login("root", "pass-root")
	root.Get("k", nil)
	root.Must(auth.UserAdd(root.Ctx(), &pb.AuthUserAddRequest{Name: name, Options: &authpb.UserAddOptions{NoPassword: true}}))
	root.Must(auth.UserGrantRole(root.Ctx(), &pb.AuthUserGrantRoleRequest{User: name, Role: "r"}))
	client.Get("k", nil)
	client.Get("secret", rpctypes.ErrGRPCPermissionDenied)
	_, err := pb.NewKVClient(client.Conn).Put(client.Ctx(), &pb.PutRequest{Key: []byte("k")})
	client.Expect(nil, err)

	gateway := metadata.AppendToOutgoingContext(t.Context(), "grpcgateway-accept", "*/*")
	_, err = pb.NewKVClient(client.Conn).Range(gateway, &pb.RangeRequest{Key: []byte("k")})
	client.Expect(rpctypes.ErrGRPCUserEmpty, err)
	root.Must(auth.UserGrantRole(root.Ctx(), &pb.AuthUserGrantRoleRequest{User: name, Role: "root"}))
	_, err = auth.AuthDisable(gateway, &pb.AuthDisableRequest{})
	client.Expect(rpctypes.ErrGRPCUserEmpty, err)
	_, err = pb.NewKVClient(client.Conn).Put(gateway, &pb.PutRequest{Key: []byte("k")})
	client.Expect(rpctypes.ErrGRPCUserEmpty, err)

	invalid := client
	invalid.Token = "invalid.1"
	invalid.Get("k", rpctypes.ErrGRPCInvalidAuthToken)
}

// A certificate that was not verified does not identify a user.
func TestUncheckedCertificateNamesNobody(t *testing.T) {
	t.Parallel()
	config := single(t)
	config.ListenClientURLs = []string{"https://127.0.0.1:0"}
	config.AdvertiseClientURLs = config.ListenClientURLs
	files, clientTLS, name := testclient.Certificates(t)
	files.RequireClientCert = false
	config.ClientTLS = files
	client := testclient.ConnectTLS(t, addressOf(running(t, config)), clientTLS)
	user := &pb.AuthUserAddRequest{Name: name, Options: &authpb.UserAddOptions{NoPassword: true}}
	client.Must(pb.NewAuthClient(client.Conn).UserAdd(client.Ctx(), user))
	client.Enable()
	client.Get("k", rpctypes.ErrGRPCUserEmpty)
}

// JWTs contain the auth revision, so a change of permissions invalidates them.
func TestWebTokensOfAServer(t *testing.T) {
	t.Parallel()
	config := single(t)
	key := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(key, []byte("a shared secret"), 0o600); err != nil {
		t.Fatal(err)
	}
	config.AuthToken = "jwt,sign-method=HS256,priv-key=" + key
	nobody := testclient.Person{T: t, Conn: testclient.Connect(t, addressOf(running(t, config)))}
	nobody.Enable()
	root, u := nobody.Login("root", "pass-root"), nobody.Login("u", "pass-u")
	if strings.Count(u.Token, ".") != 2 {
		t.Errorf("%q is no web token", u.Token)
	}
	u.Get("k", nil)
	u.Get("secret", rpctypes.ErrGRPCPermissionDenied)
	root.Must(pb.NewAuthClient(root.Conn).RoleAdd(root.Ctx(), &pb.AuthRoleAddRequest{Name: "another"}))
	u.Get("k", rpctypes.ErrGRPCAuthOldRevision)
	_, err := pb.NewKVClient(u.Conn).Put(u.Ctx(), &pb.PutRequest{Key: []byte("k")})
	u.Expect(rpctypes.ErrGRPCAuthOldRevision, err)
	nobody.Login("u", "pass-u").Get("k", nil)
}

// A lease expires also if its keys require a permission.
func TestLeaseExpiresWithAuth(t *testing.T) {
	t.Parallel()
	nobody := testclient.Person{T: t, Conn: testclient.Connect(t, addressOf(running(t, single(t))))}
	nobody.Enable()
	u := nobody.Login("u", "pass-u")
	kv := pb.NewKVClient(u.Conn)
	granted, err := pb.NewLeaseClient(u.Conn).LeaseGrant(u.Ctx(), &pb.LeaseGrantRequest{TTL: 1})
	u.Must(granted, err)
	u.Must(kv.Put(u.Ctx(), &pb.PutRequest{Key: []byte("k"), Lease: granted.GetID()}))
	deadline := time.After(20 * time.Second)
	poll := time.NewTicker(50 * time.Millisecond)
	defer poll.Stop()
	for {
		response, err := kv.Range(u.Ctx(), &pb.RangeRequest{Key: []byte("k"), CountOnly: true})
		u.Must(response, err)
		if response.GetCount() == 0 {
			return
		}
		select {
		case <-poll.C:
		case <-deadline:
			t.Fatal("the key of a lease of 1 s is there after 20 s")
		}
	}
}

func TestNoSuchTokens(t *testing.T) {
	t.Parallel()
	config := single(t)
	config.AuthToken = "jwt,sign-method=HS256"
	server, err := Start(config)
	if err == nil {
		_ = server.Close()
		t.Fatal("started")
	}
	if !strings.Contains(err.Error(), "--auth-token: jwt tokens with sign-method HS256: the key is missing") {
		t.Errorf("error %q", err)
	}
}
