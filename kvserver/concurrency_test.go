package kvserver

import (
	"testing"
	"time"

	"muster/kvserver/test/support/testclient"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
)

// waiting makes a call in the background and returns once it waits for the lock, which
// is when two keys exist. The channel gets its error.
func waiting(t *testing.T, p testclient.Person, lock string, call func() error) <-chan error {
	t.Helper()
	returned := make(chan error, 1)
	go func() { returned <- call() }()
	deadline := time.After(30 * time.Second)
	poll := time.NewTicker(5 * time.Millisecond)
	defer poll.Stop()
	for {
		waiters := &pb.RangeRequest{Key: []byte(lock + "/"), RangeEnd: []byte(lock + "0"), CountOnly: true}
		response, err := pb.NewKVClient(p.Conn).Range(p.Ctx(), waiters)
		p.Must(response, err)
		if response.GetCount() == 2 {
			return returned
		}
		select {
		case <-poll.C:
		case <-deadline:
			t.Fatal("no client waits for ", lock)
		}
	}
}

// Each client waits for a lock with its own permissions, although the member watches
// keys for all of them.
func TestLocksHaveTheRightsOfTheirCallers(t *testing.T) {
	t.Parallel()
	server := running(t, single(t))
	nobody := testclient.Person{T: t, Conn: testclient.Connect(t, addressOf(server))}
	nobody.Enable()
	root, u := nobody.Login("root", "pass-root"), nobody.Login("u", "pass-u")
	auth := pb.NewAuthClient(root.Conn)
	belowK := &authpb.Permission{PermType: authpb.READWRITE, Key: []byte("k/"), RangeEnd: []byte("k0")}
	root.Must(auth.RoleGrantPermission(root.Ctx(), &pb.AuthRoleGrantPermissionRequest{Name: "r", Perm: belowK}))
	locks := v3lockpb.NewLockClient(nobody.Conn)
	lock := func(p testclient.Person, name string) ([]byte, error) {
		granted, err := pb.NewLeaseClient(p.Conn).LeaseGrant(p.Ctx(), &pb.LeaseGrantRequest{TTL: 600})
		p.Must(granted, err)
		locked, err := locks.Lock(p.Ctx(), &v3lockpb.LockRequest{Name: []byte(name), Lease: granted.GetID()})
		return locked.GetKey(), err
	}
	_, err := lock(u, "secret")
	u.Expect(rpctypes.ErrGRPCPermissionDenied, err)
	held := map[string][]byte{}
	for _, name := range []string{"k", "secret"} {
		held[name], err = lock(root, name)
		root.Must(nil, err)
	}
	again := func(p testclient.Person, name string) func() error {
		return func() error { _, err := lock(p, name); return err }
	}
	first := waiting(t, u, "k", again(u, "k"))
	second := waiting(t, root, "secret", again(root, "secret"))
	for name, returned := range map[string]<-chan error{"k": first, "secret": second} {
		root.Must(locks.Unlock(root.Ctx(), &v3lockpb.UnlockRequest{Key: held[name]}))
		select {
		case err := <-returned:
			if err != nil {
				t.Errorf("lock %s: %v", name, err)
			}
		case <-time.After(30 * time.Second):
			t.Errorf("lock %s is not had", name)
		}
	}
}

// A member stops although clients wait for a lock.
func TestWaitingForALockEndsWithTheMember(t *testing.T) {
	t.Parallel()
	server, err := Start(single(t))
	if err != nil {
		t.Fatal(err)
	}
	<-server.Ready()
	nobody := testclient.Person{T: t, Conn: testclient.Connect(t, addressOf(server))}
	locks := v3lockpb.NewLockClient(nobody.Conn)
	if _, err := locks.Lock(t.Context(), &v3lockpb.LockRequest{Name: []byte("k")}); err != nil {
		t.Fatal(err)
	}
	returned := waiting(t, nobody, "k", func() error {
		_, err := locks.Lock(t.Context(), &v3lockpb.LockRequest{Name: []byte("k")})
		return err
	})
	if err := server.Close(); err != nil {
		t.Error(err)
	}
	select {
	case err := <-returned:
		if err == nil {
			t.Error("locked twice")
		}
	case <-time.After(30 * time.Second):
		t.Error("waits still")
	}
}

// The user in a client certificate also applies to locks.
func TestLocksKnowCertificates(t *testing.T) {
	t.Parallel()
	config := single(t)
	files, clientTLS, name := testclient.Certificates(t)
	config.ListenClientURLs, config.ClientTLS = []string{"https://127.0.0.1:0"}, files
	config.AdvertiseClientURLs = config.ListenClientURLs
	client := testclient.ConnectTLS(t, addressOf(running(t, config)), clientTLS)
	client.Enable()
	root := client.Login("root", "pass-root")
	auth, locks := pb.NewAuthClient(client.Conn), v3lockpb.NewLockClient(client.Conn)
	belowK := &authpb.Permission{PermType: authpb.READWRITE, Key: []byte("k/"), RangeEnd: []byte("k0")}
	root.Must(auth.RoleGrantPermission(root.Ctx(), &pb.AuthRoleGrantPermissionRequest{Name: "r", Perm: belowK}))
	root.Must(auth.UserAdd(root.Ctx(), &pb.AuthUserAddRequest{Name: name, Options: &authpb.UserAddOptions{NoPassword: true}}))
	root.Must(auth.UserGrantRole(root.Ctx(), &pb.AuthUserGrantRoleRequest{User: name, Role: "r"}))
	_, err := locks.Lock(client.Ctx(), &v3lockpb.LockRequest{Name: []byte("secret")})
	client.Expect(rpctypes.ErrGRPCPermissionDenied, err)
	client.Must(locks.Lock(client.Ctx(), &v3lockpb.LockRequest{Name: []byte("k")}))
	root.Must(locks.Lock(root.Ctx(), &v3lockpb.LockRequest{Name: []byte("secret")}))
}
