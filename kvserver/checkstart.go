package kvserver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"

	"muster/kvserver/hint"
	"muster/kvserver/internal/replica"
	"muster/kvserver/report"
	"muster/kvserver/sockets"
	"muster/kvserver/tlsfiles"
)

// CheckStart returns the errors with which a start would fail. It changes nothing, reads no values, and
// can run beside the member. So it does not notice a port that is taken.
func CheckStart(config Config) error {
	if err := config.check(); err != nil {
		return err
	}
	config.PeerTLS.Auto, config.ClientTLS.Auto = false, false // they would write certificates
	inputs := &startInputs{config: &config, connections: &tlsfiles.Connections{}, dry: true}
	defer inputs.close()
	var errs []error
	// The last two stand in for the ports and the data, which the member may have open.
	for _, step := range append(inputs.steps(context.Background()), config.checkAddresses, config.checkData) {
		err := step()
		if err != nil && !slices.ContainsFunc(errs, func(told error) bool { return told.Error() == err.Error() }) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// checkAddresses asks the kernel for any free port on each address.
func (c *Config) checkAddresses() error {
	for _, raw := range slices.Concat(c.ListenPeerURLs, c.ListenClientURLs, c.ListenClientHTTPURLs, c.ListenMetricsURLs) {
		network, address := sockets.Split(sockets.Address(raw))
		if _, err := os.Stat(filepath.Dir(address)); network == "unix" && err != nil {
			return fmt.Errorf("listen at %s: %w", raw, err)
		}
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
	config := replica.Config{Dir: c.DataDir, LogDir: c.WALDir, ForceNewCluster: c.ForceNewCluster}
	config.Self.Name = c.Name
	config.Cluster.Token, _ = report.SplitToken(cmp.Or(c.Discovery.Service.Token, c.InitialClusterToken))
	return replica.CheckFiles(config)
}
