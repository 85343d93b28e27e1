package top

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"strings"

	"go.etcd.io/etcd/client/pkg/v3/transport"

	"muster/cmd/muster/internal/backups"
	"muster/cmd/muster/internal/usage"
	"muster/provision"
	"muster/provision/snapshot"
)

// Endpoints are the flags with which etcdctl reaches a cluster.
type Endpoints struct {
	URLs                []string
	CA, Cert, Key, User string
}

// Members reads the certificates and the password.
func (e Endpoints) Members() ([]provision.UsageEndpoint, error) {
	config, err := e.tls()
	if err != nil {
		return nil, usage.Error(fmt.Errorf("read the certificates: %w", err), "pass PEM files to --cacert, --cert and --key")
	}
	user, password, given := strings.Cut(e.User, ":")
	if !given {
		password = os.Getenv("ETCDCTL_PASSWORD")
	}
	if user != "" && password == "" {
		return nil, usage.Error(fmt.Errorf("the user %s has no password", user), "set ETCDCTL_PASSWORD, or pass --user NAME:PASSWORD")
	}
	var members []provision.UsageEndpoint
	for _, given := range e.URLs {
		text := given
		if !strings.Contains(text, "://") {
			if text = "http://" + given; e.CA+e.Cert != "" {
				text = "https://" + given
			}
		}
		u, err := url.Parse(text)
		if err != nil || u.Port() == "" || u.Scheme != "http" && u.Scheme != "https" {
			return nil, usage.Error(fmt.Errorf("invalid endpoint %q", given), "write it as https://10.240.0.10:2379")
		}
		members = append(members, provision.UsageEndpoint{
			Name: u.Host, URL: u.Scheme + "://" + u.Host, TLS: config, Dial: new(net.Dialer).DialContext, User: user, Password: password,
		})
	}
	return members, nil
}

func (e Endpoints) tls() (*tls.Config, error) {
	if (e.Cert == "") != (e.Key == "") {
		return nil, errors.New("--cert and --key belong together")
	}
	return transport.TLSInfo{TrustedCAFile: e.CA, CertFile: e.Cert, KeyFile: e.Key}.ClientConfig()
}

// BackupOf returns a backup with the times that are known of it.
func BackupOf(opened backups.Opened) provision.UsageBackup {
	backup := provision.UsageBackup{Name: opened.Name, File: opened.File}
	if state := opened.State; state != nil {
		backup.Name, backup.Time = "the continuous backup", state.Time
		if state.Periodic {
			backup.Name = "a snapshot in the backup location"
		}
		if earlier := state.Earlier; earlier.Revision > 0 {
			backup.Since, backup.Window = earlier.Revision, max(0, state.Time.Sub(earlier.Time))
		}
	} else if manifest, _ := snapshot.ReadManifest(opened.Name); manifest != nil { // the time is not needed
		backup.Time = manifest.Time
	}
	return backup
}
