package engine

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"muster/provision/internal/etcd/connpool"
	"muster/provision/internal/host/actual"
	"muster/provision/inventory"
	"muster/provision/remote"
)

// Connect opens the one connection to the host that all later steps use.
func Connect(ctx context.Context, h *Host) error {
	conn, err := h.Dial(ctx)
	if err != nil {
		return err
	}
	h.Remote = conn
	return nil
}

// Dial opens a connection to the host, between the hooks for that.
func (h *Host) Dial(ctx context.Context) (*remote.Host, error) {
	if err := h.run.hook(ctx, before+"connect", h); err != nil {
		return nil, err
	}
	target := Target(h.Host)
	target.BastionIdentityFile = h.run.Cluster.SSH.IdentityFile
	conn, err := h.run.Dialer.DialAndTell(ctx, target, h.Note)
	if err != nil {
		return nil, err
	}
	if err := h.run.hook(ctx, after+"connect", h); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	h.useLoopback(conn, nil)
	return conn, nil
}

// useLoopback lets muster reach a member that has a name without that name. Such a member listens on all
// interfaces, unless the sockets show that it still runs with other settings.
func (h *Host) useLoopback(conn *remote.Host, open []actual.Socket) {
	if conn == nil || h.controller != nil {
		return
	}
	var local []string
	for _, u := range []string{h.ClientURL(), h.PeerURL(), h.Serving.ClientURL, h.Serving.PeerURL} {
		address := strings.TrimPrefix(u, "https://")
		name, port, err := net.SplitHostPort(address)
		onOneAddress := func(s actual.Socket) bool {
			return fmt.Sprint(s.Address.Port()) == port && !s.Address.Addr().IsUnspecified()
		}
		if err == nil && net.ParseIP(name) == nil && !slices.ContainsFunc(open, onOneAddress) {
			local = append(local, address)
		}
	}
	connpool.Through(conn).SetLocal(local)
}

// Target returns how to connect to a host.
func Target(h inventory.Host) remote.Target {
	return remote.Target{
		Name:         h.Name,
		Address:      h.SSH.Destination(h.Address),
		Port:         h.SSH.Port,
		User:         h.SSH.User,
		IdentityFile: h.SSH.IdentityFile,
		HostKey:      h.SSH.HostKey,
		Bastion:      bastion(h.SSH.Bastion),
	}
}

func bastion(s *inventory.SSH) *remote.Target {
	if s == nil {
		return nil
	}
	return &remote.Target{
		Name:         s.Address,
		Address:      s.Destination(s.Address),
		Port:         s.Port,
		User:         s.User,
		IdentityFile: s.IdentityFile,
		HostKey:      s.HostKey,
		Bastion:      bastion(s.Bastion),
	}
}

// Disconnect releases the lock of the host, and closes its connection.
func (h *Host) Disconnect() error {
	err := h.release()
	h.Remote, h.lock = nil, nil
	return err
}

func (h *Host) release() error {
	if h.Remote == nil || h.controller != nil {
		return nil
	}
	if h.lock != nil {
		h.lock.release()
	}
	return h.Remote.Close()
}
