//go:build clients

package otherclients

import (
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/kvserver/test/support/etcd34"
	"muster/kvserver/test/support/wait"
)

// Two PostgreSQL servers under Patroni change roles by a switchover and by a failure.
// Patroni 3.0 has no password here: it asks for the list of members without one, which
// etcd 3.7 refuses.
func TestPatroni(t *testing.T) {
	compare(t, func(t *testing.T, c *cluster) string {
		shown := runPatroni(t, c, "etcd3")
		keys, err := c.client(t, "", c.Members...).Get(t.Context(), "/service/", clientv3.WithPrefix(), clientv3.WithKeysOnly())
		check(t, err)
		for _, kv := range keys.Kvs {
			shown += string(kv.Key) + "\n"
		}
		return shown
	})
}

// The same with version 2 of the API, which Debian's etcd 3.4 still has.
func TestPatroniVersion2(t *testing.T) {
	compareWith(t, etcd34.Program(t, "etcd"), func(t *testing.T, c *cluster) string {
		return runPatroni(t, c, "etcd")
	}, "--enable-v2")
}

// runPatroni returns the roles after each change. The store is a section of Patroni's
// configuration.
func runPatroni(t *testing.T, c *cluster, store string) string {
	t.Helper()
	var shown strings.Builder
	a, b := newPostgres(t, c, "a", store), newPostgres(t, c, "b", store)
	roles := func(after string, primary, replica *postgres) {
		t.Helper()
		want := map[string]string{primary.name: "Leader, running", replica.name: "Replica, running"}
		var got map[string]string
		wait.Eventually(t, fmt.Sprintf("after %s, %s leads", after, primary.name), func() bool {
			got = a.members(t)
			status, _ := replica.query(t, "SELECT status FROM pg_stat_wal_receiver")
			return status == "streaming" && maps.Equal(want, got)
		})
		fmt.Fprintf(&shown, "after %s: %v\n", after, got)
	}
	a.start(t)
	a.write(t, "CREATE TABLE notes AS SELECT 'written on a' AS note")
	b.start(t)
	roles("the start", a, b)

	a.control(t, "switchover", "--primary", "a", "--candidate", "b", "--force")
	roles("the switchover", b, a)
	b.write(t, "INSERT INTO notes VALUES ('written on b')")

	c.Members[0].Kill()
	c.await(t, c.Members[1])
	a.control(t, "pause", "--wait")
	a.control(t, "resume", "--wait")
	roles("the end of a member of the cluster", b, a)
	c.Start(c.Members[0])
	a.control(t, "edit-config", "--force", "--set", "postgresql.parameters.work_mem=8MB")

	b.kill(t)
	a.write(t, "INSERT INTO notes VALUES ('written on a again')")
	b.start(t)
	roles("the end of the primary", a, b)
	b.awaitAnswer(t, "SELECT count(*) FROM notes", "3")
	b.awaitAnswer(t, "SHOW work_mem", "8MB")
	return shown.String()
}

// members returns the role and the state of each member as patronictl shows them.
func (p *postgres) members(t *testing.T) map[string]string {
	t.Helper()
	var members []struct{ Member, Role, State string }
	check(t, json.Unmarshal([]byte(p.control(t, "list", "--format", "json")), &members))
	states := map[string]string{}
	for _, m := range members {
		states[m.Member] = m.Role + ", " + m.State
	}
	return states
}
