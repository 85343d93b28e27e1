package lifecycle

import (
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"muster/provision/test/support/testenv/realhost"
)

const (
	bucketAddress  = realhost.WorkstationAddress + ":9000"
	bucketEndpoint = "http://" + bucketAddress
	bucketPlace    = "s3://backups/" + mainCluster
	// roleAddress issues keys on each machine, and on the workstation.
	roleAddress  = "127.0.0.1:9001"
	roleVariable = "AWS_CONTAINER_CREDENTIALS_FULL_URI=http://" + roleAddress
	keyLifetime  = 40 * time.Second
)

// bucket is an S3 store that accepts only keys that expire. Their session token is the time of their end.
type bucket struct {
	life *life
}

func startBucket(l *life) *bucket {
	b, objects := &bucket{life: l}, s3mem.New()
	l.check(objects.CreateBucket("backups"))
	store := gofakes3.New(objects).Server()
	listen := func(address string) (net.Listener, error) { return net.Listen("tcp", address) }
	b.serve(listen, roleAddress, b.issueKeys)
	b.serve(listen, bucketAddress, func(w http.ResponseWriter, r *http.Request) {
		if end, err := time.Parse(time.RFC3339, r.Header.Get("X-Amz-Security-Token")); err != nil || time.Now().After(end) {
			l.logf("the bucket refuses the token %q of %s", r.Header.Get("X-Amz-Security-Token"), r.RemoteAddr)
			http.Error(w, "<Error><Code>ExpiredToken</Code><Message>The provided token has expired.</Message></Error>", http.StatusBadRequest)
			return
		}
		store.ServeHTTP(w, r)
	})
	return b
}

func (b *bucket) serve(listen func(string) (net.Listener, error), address string, handler http.HandlerFunc) {
	listener, err := listen(address)
	b.life.check(err)
	server := &http.Server{Handler: handler}
	go server.Serve(listener)
	b.life.t.Cleanup(func() { server.Close() })
}

func (b *bucket) issueKeys(w http.ResponseWriter, _ *http.Request) {
	end := time.Now().Add(keyLifetime)
	fmt.Fprintf(w, `{"AccessKeyId": "id", "SecretAccessKey": "secret", "Token": %q, "Expiration": %[1]q}`, end.UTC().Format(time.RFC3339))
}

// giveRole names the issuer of the keys to every unit, container and login of a machine that is still off.
func (b *bucket) giveRole(m *realhost.Host) {
	b.serve(m.Listen, roleAddress, b.issueKeys)
	m.Write("/etc/environment", roleVariable+"\n")
	m.Write("/etc/sudoers.d/environment", "Defaults env_file=/etc/environment\n")
	m.Write("/etc/systemd/system.conf.d/role.conf", "[Manager]\nDefaultEnvironment="+roleVariable+"\n")
}
