package answers

import (
	"net/http"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// Every route of the JSON gateway requires the same permissions as in etcd, without a
// user and for a user without roles.
func TestGatewayRoutesAreGuardedAsByEtcd(t *testing.T) {
	t.Parallel()
	etcd, ours := bothSides(t)
	l := logins{}
	for _, c := range []call{
		addUser("user root", "root", "pass", false), addRole("role root", "root"), grantRole("root gets root", "root", "root"),
		addUser("user plain", "plain", "pass", false), enableAuth(), l.authenticate("plain", "plain", "pass", "plain"),
	} {
		compareAnswers(t, etcd, ours, c)
	}
	bodies := map[string]string{
		"/v3/watch":               `{"create_request":{"key":"` + b64("a") + `"}}`,
		"/v3/lease/keepalive":     `{"ID":"7"}`,
		"/v3/lease/grant":         `{"ID":"9","TTL":"600"}`,
		"/v3/lock/lock":           `{"name":"` + b64("a") + `","lease":"7"}`,
		"/v3/election/campaign":   `{"name":"` + b64("a") + `","lease":"7"}`,
		"/v3/election/observe":    `{"name":"` + b64("a") + `"}`,
		"/v3/cluster/member/add":  `{"peerURLs":["http://127.0.0.1:1"]}`,
		"/v3/auth/authenticate":   `{"name":"plain","password":"wrong"}`,
		"/v3/maintenance/hashkv":  `{"revision":"1"}`,
		"/v3/maintenance/alarm":   `{"action":"DEACTIVATE","alarm":"NOSPACE"}`,
		"/v3/cluster/member/list": `{"linearizable":true}`,
	}
	for _, path := range gatewayPaths(t) {
		body := bodies[path]
		if body == "" {
			body = "{}"
		}
		for _, user := range []string{"", "plain"} {
			t.Run(path+" as "+user, func(t *testing.T) {
				ask := func(s side) string {
					e := post(path, body)
					if token := l[s.conn][user]; token != "" {
						e = e.with("Authorization", token)
					}
					if path == "/v3/watch" {
						e = e.first(1)
					}
					return masked(e.answerTo(t, http.DefaultClient, s.url))
				}
				if want, got := ask(etcd), ask(ours); want != got {
					t.Errorf("the answer differs (-etcd +ours):\n%s", cmp.Diff(want, got))
				}
			})
		}
	}
}
