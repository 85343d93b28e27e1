package collector

import (
	"cmp"
	"context"
	"net"
	"net/url"

	"muster/provision/internal/diagnosis"
	"muster/provision/onhost/pathprobe"
	"muster/provision/remote"
)

// tryEndpoint connects from a node to the server in its admin.conf, which kubeadm takes from the controlPlaneEndpoint.
func tryEndpoint(ctx context.Context, host *remote.Host, machine, server string) (diagnosis.KubeEndpoint, error) {
	u, err := url.Parse(server)
	if err != nil || u.Scheme != "https" {
		return diagnosis.KubeEndpoint{}, absent("admin.conf names no server")
	}
	e := diagnosis.KubeEndpoint{Machine: machine, Address: net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "443"))}
	result, err := (&Prober{Host: host}).try(ctx, pathprobe.Try{Address: e.Address, Handshake: true})
	switch {
	case result.Certificate != nil:
	case result.Outcome == pathprobe.NoSuchName:
		e.Failure = "the name is unknown"
	default: // a load balancer without backends accepts the connection, and closes it
		e.Failure = cmp.Or(result.Error, "no TLS server answers")
	}
	return e, err
}
