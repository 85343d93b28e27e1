package install

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"time"

	"muster/provision/internal/engine"
	"muster/provision/onhost/fileserver"
	"muster/provision/remote"
)

const (
	// WorthCopying is the size from which a copy saves more than its round trips cost.
	WorthCopying = 4 << 20
	startLimit   = 20 * time.Second
	// reachLimit is the time that a firewall costs.
	reachLimit = 1500 * time.Millisecond
	// copyMargin is added to the time that a copy may take.
	copyMargin = 20 * time.Second
)

// CopySource is a host with files.
type CopySource struct {
	Host *engine.Host
	// Program is the path of a musterctl on it. AsLogin runs it as the login user.
	Program string
	AsLogin bool
	Files   []string
	// Upload is the time that the files have taken from the workstation. A copy that takes longer
	// than the uploads to all receivers would is given up.
	Upload time.Duration
}

// Copy calls receive for each host that can connect to the source, with the origins of the files in their order.
func (s CopySource) Copy(ctx context.Context, r *engine.Run, hosts []*engine.Host, receive func(*engine.Host, []remote.Origin) error) {
	offer, stop, err := s.start(ctx)
	if err != nil {
		note(ctx, s.Host, "the other hosts cannot copy from this one, and get their own uploads", err)
		return
	}
	defer stop()
	host, _ := split(s.Host.Want.Member.PeerURL)
	address := net.JoinHostPort(host, strconv.Itoa(offer.Port))
	script := offer.Script(address, time.Duration(len(hosts))*s.Upload+copyMargin)
	_ = r.On(hosts, func(h *engine.Host) error { // it has no errors
		conn, err := h.Remote.DialWithin(ctx, address, reachLimit)
		if err != nil {
			err = fmt.Errorf("a firewall may block the temporary port %d: %w", offer.Port, err)
		} else {
			_ = conn.Close() // nothing was sent
			var origins []remote.Origin
			for _, secret := range offer.Secrets {
				origins = append(origins, remote.Origin{Script: script, Stdin: strings.NewReader(secret)})
			}
			err = receive(h, origins)
		}
		note(ctx, h, "cannot copy from "+s.Host.Name+", and gets its own upload", err)
		return nil
	})
}

func note(ctx context.Context, h *engine.Host, text string, cause error) {
	if cause != nil && ctx.Err() == nil {
		h.Note(fmt.Sprintf("%s (%s)", text, strings.TrimPrefix(cause.Error(), h.Name+": ")))
	}
}

const startScript = `program=$1
shift
[ -x "$program" ] || chmod 0700 "$program"
"$program" handout "$@" 2>&1`

// start prefers the peer port, which firewalls let through, unless a member may need it.
func (s CopySource) start(ctx context.Context) (offer fileserver.Offer, stop func(), err error) {
	host, port := split(s.Host.PeerListenURL())
	if s.Host.Facts.Unit.Running() {
		port = "0"
	}
	process, err := s.Host.Remote.Start(remote.Command{
		Label: "offer files to the other hosts", Script: startScript, Args: append([]string{s.Program, net.JoinHostPort(host, port)}, s.Files...), AsLogin: s.AsLogin,
	})
	if err != nil {
		return offer, nil, err
	}
	stop = func() { _ = process.Close() } // it also ends with the connection
	lines := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(io.LimitReader(process.Stdout, 64<<10)).ReadString('\n') // a part is no offer
		lines <- line
	}()
	ctx, cancel := context.WithTimeout(ctx, s.Host.Remote.Limit(startLimit))
	defer cancel()
	select {
	case line := <-lines:
		if json.Unmarshal([]byte(line), &offer) == nil && len(offer.Secrets) == len(s.Files) {
			return offer, stop, nil
		}
		err = fmt.Errorf("musterctl handout: %s", strings.TrimSpace(line))
	case <-ctx.Done():
		err = errors.New("musterctl handout does not answer")
	}
	stop()
	return offer, nil, err
}

func split(memberURL string) (host, port string) {
	host, port, _ = net.SplitHostPort(strings.TrimPrefix(memberURL, "https://")) // the inventory has checked it
	return host, port
}
