package v2api_test

import (
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

// enableVersion3 creates the v3 root user and enables v3 authentication.
func enableVersion3(t *testing.T, endpoint string) {
	t.Helper()
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{endpoint}, DialTimeout: patience, Logger: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	_, err = client.UserAdd(t.Context(), "root", "r")
	if err == nil {
		_, err = client.RoleAdd(t.Context(), "root")
	}
	if err == nil {
		_, err = client.UserGrantRole(t.Context(), "root", "root")
	}
	if err == nil {
		_, err = client.AuthEnable(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
}

// Every v2 route requires the same permissions as in etcd 3.4, also when v3
// authentication is enabled.
func TestRoutesAreGuardedAsByEtcd(t *testing.T) {
	t.Parallel()
	p := startPair(t)
	enableVersion3(t, p.etcd)
	enableVersion3(t, p.ours)
	members := `
		GET members
		GET members/leader
		GET members/none
		POST members {"peerURLs":["http://127.0.0.1:1"]}
		POST members {"peerURLs":["http://127.0.0.1:1"]} @root:r
		POST members {
		POST members value=x
		DELETE members
		DELETE members/nonsense
		DELETE members/1
		DELETE members/1 @root:r
		PUT members/1 {"peerURLs":["http://127.0.0.1:1"]}
		PUT members/1 {"peerURLs":["http://127.0.0.1:1"]} @root:r
		PUT members/1 {
		PATCH members`
	others := `
		PUT keys/a value=x
		GET keys/a
		GET keys/?recursive=true
		DELETE keys/a
		POST keys/q value=x
		POST machines
		GET auth/enable
		GET auth/users
		GET auth/roles
		PUT auth/users/ann {"user":"ann","password":"a"}
		PUT auth/roles/reader {"role":"reader"}
		DELETE auth/users/ann
		DELETE auth/roles/reader
		POST stats/store
		POST stats/self
		POST stats/leader`
	p.script(t, members+others)
	p.script(t, `
		PUT auth/users/root {"user":"root","password":"r"}
		PUT auth/enable`)
	p.script(t, members+others)
	for _, endpoint := range []string{p.etcd, p.ours} {
		for _, path := range []string{"/v2/machines", "/v2/stats/self", "/v2/stats/store", "/v2/stats/leader"} {
			if status, _, body := (request{method: "GET", path: path}).ask(t, endpoint); status != 200 {
				t.Errorf("%s%s: %d %s", endpoint, path, status, body)
			}
		}
	}
}
