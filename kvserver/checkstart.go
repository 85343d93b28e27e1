package kvserver

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"slices"

	"muster/kvserver/hint"
	"muster/kvserver/replica"
	"muster/kvserver/sockets"
	"muster/kvserver/tlsfiles"
	"muster/kvserver/token"
)

// CheckStart returns the errors with which a start would fail. It changes nothing, reads no values, and
// can run beside the member. So it does not notice a port that is taken.
func CheckStart(config Config) error {
	if err := config.check(); err != nil {
		return err
	}
	config.PeerTLS.Auto, config.ClientTLS.Auto = false, false // they would write certificates
	var errs []error
	if config.PeerTLS.Enabled() {
		if _, err := config.credentials(config.PeerTLS, "peer", config.ListenPeerURLs); err != nil {
			errs = append(errs, fmt.Errorf("peer certificates: %w", err))
		}
	}
	if _, _, err := config.clientTLS(&tlsfiles.Connections{}); err != nil {
		errs = append(errs, err)
	}
	if _, err := token.New(config.AuthToken, token.Config{TTL: config.AuthTokenTTL}); err != nil {
		errs = append(errs, fmt.Errorf("--auth-token: %w", err))
	}
	return errors.Join(append(errs, config.checkAddresses(), config.checkData())...)
}

// checkAddresses asks the kernel for any free port on each address.
func (c *Config) checkAddresses() error {
	for _, raw := range slices.Concat(c.ListenPeerURLs, c.ListenClientURLs, c.ListenClientHTTPURLs, c.ListenMetricsURLs) {
		network, address := sockets.Split(sockets.Address(raw))
		host, _, err := net.SplitHostPort(address)
		if network != "tcp" || err != nil {
			continue
		}
		listener, err := net.Listen(network, net.JoinHostPort(host, "0"))
		if err != nil {
			return hint.Add(fmt.Errorf("listen at %s: %w", raw, errors.Unwrap(err)), "give this machine that address, or change the URL")
		}
		if err := listener.Close(); err != nil {
			return err
		}
	}
	return nil
}

func (c *Config) checkData() error {
	if _, _, err := c.member(); err != nil {
		return err
	}
	known, err := replica.LoadIdentity(c.DataDir)
	if err == nil && known != nil {
		err = c.refuseWrongData(true)
	}
	if err != nil {
		return err
	}
	config := replica.Config{Dir: c.DataDir, ForceNewCluster: c.ForceNewCluster}
	config.Self.Name, config.Cluster.Token = c.Name, cmp.Or(c.Discovery.Service.Token, c.InitialClusterToken)
	return replica.CheckFiles(config)
}
