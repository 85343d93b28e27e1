package collector

import (
	"bytes"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"muster/provision/internal/diagnosis"
	"muster/provision/internal/etcd/connpool"
	"muster/provision/onhost/pathprobe"
	"muster/provision/remote"
)

// Port is a port of a member, or of its stand-in.
type Port struct {
	// Name is that of the host, and Address is as HOST:PORT.
	Name, Address string
	Host          *remote.Host
	// Networked is false if loopback may be the host's only address.
	Networked bool
	// Echoes reports a stand-in, which sends Name in one line, and then all that it receives. Serves reports a member.
	Echoes, Serves bool
	// Present is set for a running member that is to get Address. Its own host reaches it there now.
	Present string
	// Listens reports that the port is known to be open, although its own host may be refused, too.
	Listens bool
	// OfClient leaves the source address to the kernel, as a kube-apiserver does.
	OfClient bool
	// SlowLookup, unless it is nil, is called if the name takes long.
	SlowLookup func(took time.Duration)
}

const slowLookup = 3 * time.Second

var faultOfOutcome = map[pathprobe.Outcome]diagnosis.PathFault{
	pathprobe.NoSuchName: diagnosis.NoSuchName, pathprobe.NoNameServer: diagnosis.NoNameServer,
	pathprobe.Refused: diagnosis.Refused, pathprobe.Blocked: diagnosis.Filtered,
	pathprobe.Stalled: diagnosis.LargePacketsLost, pathprobe.Stranger: diagnosis.WrongMachine,
}

// TryPath returns nil for a path that works, and for a port that is not open on its own host either.
func (p *Prober) TryPath(ctx context.Context, to Port) (*diagnosis.Path, error) {
	fault, detail, err := p.faultOf(ctx, to)
	if fault != "" && fault != diagnosis.NoNameServer && !to.Echoes { // a member may be restarting
		fault, detail, err = p.faultOf(ctx, to)
	}
	if fault == "" || ctx.Err() != nil {
		return nil, errors.Join(err, ctx.Err())
	}
	closed := &diagnosis.Path{To: to.Name, Address: to.Address, Fault: fault, Detail: detail}
	if slices.Contains([]diagnosis.PathFault{diagnosis.Refused, diagnosis.Filtered, diagnosis.WrongMachine}, fault) {
		closed.Route = readRoute(ctx, p.Host, to.Address, to.Host)
	}
	return closed, nil
}

func (p *Prober) faultOf(ctx context.Context, to Port) (_ diagnosis.PathFault, detail string, _ error) {
	try := pathprobe.Try{Address: to.Address, Handshake: to.Present != "" || to.Serves && p.Host != to.Host}
	if to.Echoes {
		try.StandIn = to.Name
	}
	if !to.OfClient {
		try.Source = p.Source
	}
	result, err := p.try(ctx, try)
	if err != nil {
		return "", "", err
	}
	if result.Lookup > slowLookup && to.SlowLookup != nil {
		to.SlowLookup(result.Lookup)
	}
	onlyLoopback := len(result.Found) > 0 && !slices.ContainsFunc(result.Found, func(ip netip.Addr) bool { return !ip.IsLoopback() })
	if onlyLoopback && p.Host != to.Host && to.Networked {
		return diagnosis.NameForLoopback, result.Found[0].Unmap().String(), nil
	}
	dependsOnMember := result.Outcome == pathprobe.Refused && !to.Listens || result.Outcome == pathprobe.Stalled || result.Certificate != nil
	if to.Echoes || !dependsOnMember {
		if result.Error != "" && len(result.Found) > 0 {
			result.Error += fmt.Sprintf("; the name is %s there", result.Found[0].Unmap())
		}
		return faultOfOutcome[result.Outcome], result.Error, nil
	}
	if to.Present != "" && result.Certificate != nil {
		// The new address may lead elsewhere from the host of the member, too, or not be open there before the restart.
		try.Address = to.Present
	}
	fault, detail := compareWithOwnHost(ctx, try, result, to.Host)
	return fault, detail, nil
}

// compareWithOwnHost repeats the connection on the host of the member. The path is at fault only if the results differ.
func compareWithOwnHost(ctx context.Context, try pathprobe.Try, got pathprobe.Result, host *remote.Host) (_ diagnosis.PathFault, detail string) {
	conn, err := connpool.Through(host).DialWithin(ctx, try.Address, pathprobe.Patience)
	if err != nil {
		return "", ""
	}
	switch own := try.Exchange(ctx, conn, host.Limit(pathprobe.Patience)); {
	case got.Outcome == pathprobe.Refused:
		return diagnosis.Refused, got.Error
	case own.Certificate == nil:
	case got.Outcome == pathprobe.Stalled:
		return diagnosis.LargePacketsLost, ""
	case !bytes.Equal(got.Certificate, own.Certificate):
		if shown, err := x509.ParseCertificate(got.Certificate); err == nil {
			return diagnosis.WrongMachine, fmt.Sprintf("with the certificate of %q", shown.Subject.CommonName)
		}
	}
	return "", ""
}
