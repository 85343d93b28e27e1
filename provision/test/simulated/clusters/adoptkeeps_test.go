package clusters

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/kvserver/test/support/etcd34"
	"muster/provision"
	"muster/provision/etcdclient"
	"muster/provision/internal/operation/adoption"
	"muster/provision/internal/step/oldetcd"
	"muster/provision/test/support/installers"
)

func TestV2KeysAreNotDroppedUnasked(t *testing.T) {
	t.Parallel()
	a := newAdoption(t, oldetcd.Etcdadm, 1, func(c *installers.Cluster) {
		c.Program, c.Flags = etcd34.Program(t, "etcd"), map[string]string{"enable-v2": "true"}
	})
	set := func() {
		config, _ := etcdclient.TLS(a.bundle.CA, a.bundle.HealthcheckClient)
		client := http.Client{Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}}
		response, err := client.PostForm(a.clients[0].Endpoints()[0]+"/v2/keys/network", url.Values{"value": {"x"}})
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
	}
	a.load(`server: {flags: {enable-v2: "true"}}` + "\n")
	_, err := a.adopt(provision.AdoptOptions{Confirm: func(context.Context, adoption.Takeover) (bool, error) { set(); return true, nil }})
	if err == nil || !strings.Contains(err.Error(), `"/network"`) {
		t.Fatalf("a key that is written after the checks: %v", err)
	}
	a.mustRefuse(provision.AdoptOptions{}, "--drop-v2")
	if _, err := a.adopt(provision.AdoptOptions{DropV2: true}); err != nil {
		a.fatal(err)
	}
	set()
	if _, err := a.adopt(provision.AdoptOptions{Undo: true}); err == nil || !strings.Contains(err.Error(), "--drop-v2") {
		t.Errorf("the undo: %v", err)
	}
}

// The member is idle, compacted at its last revision, and has its WAL elsewhere.
func TestUndoWithWALDirectory(t *testing.T) {
	t.Parallel()
	a := newAdoption(t, oldetcd.Etcdadm, 1, func(c *installers.Cluster) {
		c.Program, c.Flags = etcd34.Program(t, "etcd"), map[string]string{"wal-dir": "/var/lib/etcd-wal"}
	})
	a.fill()
	deleted, err := a.clients[0].Delete(a.context(), "/leased")
	if err == nil {
		_, err = a.clients[0].Compact(a.context(), deleted.Header.Revision, clientv3.WithCompactPhysical())
	}
	if err != nil {
		t.Fatal(err)
	}
	if r, err := provision.RehearseAdoption(a.context(), a.cluster, a.opts, nil); err != nil || r.Hash == "" {
		t.Fatalf("the rehearsal: %+v, %v", r, err)
	}
	a.sh(0, "echo >/var/lib/etcd/other")
	a.mustAdopt()
	a.sh(0, "mv -fT /etc/etcd/pki/server.crt /root/away")
	if _, err := a.adopt(provision.AdoptOptions{Undo: true}); err == nil ||
		!strings.Contains(err.Error(), "cannot start without /etc/etcd/pki/server.crt") {
		t.Fatalf("an undo without the old files: %v", err)
	}
	a.sh(0, "mv -fT /root/away /etc/etcd/pki/server.crt")
	a.undo()
	a.sh(0, "test -e /var/lib/etcd/other && test ! -e /var/lib/etcd/member/wal && ls /var/lib/etcd-wal/*.before-restore-*/*.wal")
}

func TestAdoptWithAuthentication(t *testing.T) {
	t.Parallel()
	a := newAdoption(t, oldetcd.Kubespray, 1)
	_, added := a.clients[0].UserAdd(a.context(), "root", "secret")
	_, granted := a.clients[0].UserGrantRole(a.context(), "root", "root")
	_, enabled := a.clients[0].AuthEnable(a.context())
	if err := errors.Join(added, granted, enabled); err != nil {
		t.Fatal(err)
	}
	for _, how := range []provision.AdoptOptions{{}, {RootPassword: "wrong"}} {
		a.mustRefuse(how, "--root-password-file")
		if _, err := provision.RehearseAdoptionWith(a.context(), a.cluster, a.opts, how); err == nil ||
			!strings.Contains(err.Error(), "--root-password-file") {
			t.Errorf("the rehearsal: %v", err)
		}
	}
	how := provision.AdoptOptions{RootPassword: "secret"}
	_, rehearsed := provision.RehearseAdoptionWith(a.context(), a.cluster, a.opts, how)
	_, adopted := a.adopt(how)
	_, undone := a.adopt(provision.AdoptOptions{Undo: true})
	if err := errors.Join(rehearsed, adopted, undone); err != nil {
		a.fatal(err)
	}
}
