package kvserver

import (
	"context"
	"crypto/tls"
	"fmt"

	"muster/kvserver/archive"
	"muster/kvserver/internal/api/token"
	"muster/kvserver/internal/replica"
	"muster/kvserver/tlsfiles"
)

// startInputs is what a start reads before it opens the data and the ports.
type startInputs struct {
	config      *Config
	connections *tlsfiles.Connections
	// dry is set for CheckStart, which writes no file and asks no other machine.
	dry bool

	origin      *origin
	replica     replica.Config
	clientTLS   *tls.Config
	trackClient func(*tls.Conn)
	known       *replica.Identity
}

// steps is the one list of a start and of its check. Each setting that a start can refuse belongs here.
func (in *startInputs) steps(ctx context.Context) []func() error {
	return []func() error{
		func() error { return in.findOrigin(ctx) },
		func() error { return in.discover(ctx) },
		in.loadPeers, in.loadClients, in.tryTokens, in.tryBackupPlace, in.loadIdentity,
	}
}

func (in *startInputs) close() { in.origin.close() }

func (in *startInputs) findOrigin(ctx context.Context) (err error) {
	if in.dry && in.config.RestoreSnapshot == "" { // the other origins are in the data directory, and a start converts them
		return nil
	}
	in.origin, err = in.config.origin(ctx)
	return err
}

func (in *startInputs) discover(ctx context.Context) error {
	if in.dry {
		return nil
	}
	return in.config.discover(ctx)
}

func (in *startInputs) loadPeers() (err error) {
	in.replica, err = in.config.replica(in.connections)
	return err
}

func (in *startInputs) loadClients() (err error) {
	in.clientTLS, in.trackClient, err = in.config.clientTLS(in.connections)
	return err
}

func (in *startInputs) tryTokens() error {
	if _, err := token.New(in.config.AuthToken, token.Config{TTL: in.config.AuthTokenTTL}); err != nil {
		return fmt.Errorf("--auth-token: %w", err)
	}
	return nil
}

// tryBackupPlace reads the files that the place names, and sends no request.
func (in *startInputs) tryBackupPlace() error {
	if in.config.Archive.Place.URL == "" {
		return nil
	}
	_, err := archive.NewWriter(archive.Config{Place: in.config.Archive.Place, Platform: in.config.Platform})
	return err
}

func (in *startInputs) loadIdentity() (err error) {
	in.known, err = replica.LoadIdentity(in.config.DataDir)
	if err != nil || (in.dry && in.known == nil) {
		return err
	}
	return in.config.refuseWrongData(in.known != nil)
}
