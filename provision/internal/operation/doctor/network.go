package doctor

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"path"
	"strings"
	"sync"
	"time"

	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/step/install"
	"muster/provision/onhost/probe"
	"muster/provision/remote"
)

const (
	// answerLimit bounds each answer of a host. The probe's own limits are shorter.
	answerLimit = 30 * time.Second
)

// Mesh is what the hosts have measured of each other.
type Mesh struct {
	// Hosts is what each host has measured, by name. Those that could not are
	// in Failed, with the reason.
	Hosts  map[string]probe.Measured
	Failed map[string]error
}

// Ports are the addresses at which a host's member is reached from the others.
func Ports(h *engine.Host) (peer, client string) {
	return address(h.Want.Member.PeerURL), address(h.Want.Member.ClientURL)
}

func address(text string) string {
	u, err := url.Parse(text)
	if err != nil {
		return text // it is made of an address and a port
	}
	return u.Host
}

// Measure has all hosts whose facts are known measure, at the same time.
// Each accepts connections at its member's ports meanwhile unless its member
// does. On a host that has no program that can measure, one is placed in a
// temporary directory, which is removed again.
func Measure(ctx context.Context, r *engine.Run, programs install.Programs) *Mesh {
	m := &Mesh{Hosts: map[string]probe.Measured{}, Failed: map[string]error{}}
	var hosts []*engine.Host
	var addresses []string
	for _, h := range r.Hosts {
		if h.Remote != nil && h.Facts.Machine != "" {
			hosts = append(hosts, h)
		}
		peer, client := Ports(h) // also of those that cannot be reached from here
		addresses = append(addresses, peer, client)
	}
	programs.Distribute(ctx, r, hosts, func(_ *engine.Host, b desired.Binary) bool { return b.Program == install.ClientProgram })
	var mu sync.Mutex
	fail := func(h *engine.Host, err error) {
		mu.Lock()
		defer mu.Unlock()
		m.Failed[h.Name] = err
	}
	// Nobody begins before everybody listens.
	var listening sync.WaitGroup
	listening.Add(len(hosts))
	var all sync.WaitGroup
	done := make(chan struct{})
	var measuring sync.WaitGroup
	measuring.Add(len(hosts))
	for _, h := range hosts {
		all.Go(func() {
			s, err := openProbe(ctx, r, programs, h)
			listening.Done()
			if err != nil {
				measuring.Done()
				fail(h, err)
				return
			}
			defer s.close()
			listening.Wait()
			var result probe.Measured
			source, _ := netip.ParseAddr(h.InternalAddress) // a member with a name has none
			err = s.ask(ctx, probe.Measuring{Dial: addresses, Source: source}, &result)
			measuring.Done()
			if err != nil {
				fail(h, err)
				return
			}
			mu.Lock()
			m.Hosts[h.Name] = result
			mu.Unlock()
			<-done // others may still be connecting
		})
	}
	measuring.Wait()
	close(done)
	all.Wait()
	return m
}

// probeSession is a probe that runs on a host.
type probeSession struct {
	host    *engine.Host
	process *remote.Process
	lines   *bufio.Reader
	cleanUp func()
}

// openProbe starts the probe on the host; it accepts connections when it is
// returned.
func openProbe(ctx context.Context, r *engine.Run, programs install.Programs, h *engine.Host) (_ *probeSession, err error) {
	s := &probeSession{host: h, cleanUp: func() {}}
	defer func() {
		if err != nil {
			s.cleanUp()
		}
	}()
	program, err := s.program(ctx, programs)
	if err != nil {
		return nil, err
	}
	s.process, err = h.Remote.Start(remote.Command{
		Label: "measure", Script: `"$1" probe "$2" 2>&1`, Args: []string{program, h.Want.Member.DataDir},
		AsLogin: h.Remote.Privilege().Problem != "",
	})
	if err != nil {
		return nil, err
	}
	s.lines = bufio.NewReader(s.process.Stdout)
	var opening probe.Opening
	if !h.Facts.Unit.Running() {
		opening.Listen = []string{address(h.PeerListenURL())}
		for _, u := range h.ClientListenURLs() {
			opening.Listen = append(opening.Listen, address(u))
		}
	}
	var opened probe.Opened
	if err := s.ask(ctx, opening, &opened); err != nil {
		_ = s.process.Close()
		return nil, err
	}
	for at, text := range opened.Failed {
		r.Log.Debug("the probe does not listen", "host", h.Name, "address", at, "error", text)
	}
	return s, nil
}

// program returns the path of a program on the host that can measure: the
// installed one, if it is the one that is to be installed.
func (s *probeSession) program(ctx context.Context, programs install.Programs) (string, error) {
	h := s.host
	for _, b := range h.Want.Binaries {
		if b.Program != install.ClientProgram {
			continue
		}
		payload, err := programs.For(ctx, h, b)
		if err != nil {
			return "", err
		}
		if h.Facts.Files[b.Path].SHA256 == payload.SHA256() {
			return b.Path, nil
		}
		probeDir := path.Join(cmp.Or(h.Facts.Restrictions.TempDir, "/var/tmp"), "muster-doctor")
		result, err := s.run(ctx, remote.Command{
			Label: "create a directory for the probe", Script: `rm -rf "$1".*; mktemp -d "$1.XXXXXX"`, Args: []string{probeDir},
			AsLogin: h.Remote.Privilege().Problem != "",
		})
		if err != nil {
			return "", err
		}
		dir := strings.TrimSpace(result.Stdout)
		s.cleanUp = func() {
			_, err := s.run(context.WithoutCancel(ctx), remote.Command{
				Label: "remove the probe", Script: `rm -rf "$1"`, Args: []string{dir}, AsLogin: h.Remote.Privilege().Problem != "",
			})
			if err != nil {
				h.Warn("cannot remove the temporary directory " + dir)
			}
		}
		owner := "root"
		if h.Remote.Privilege().Problem != "" {
			return "", errors.New("root access is needed to install the program that measures")
		}
		file := remote.File{Path: path.Join(dir, b.Program), Mode: 0o700, Owner: owner, Group: owner}
		return file.Path, h.Remote.Upload(ctx, file, payload, nil)
	}
	return "", errors.New("there is no program to measure with")
}

func (s *probeSession) bounded(ctx context.Context) (context.Context, context.CancelFunc) {
	limit := s.host.Remote.Limit(answerLimit)
	return context.WithTimeoutCause(ctx, limit, fmt.Errorf("no answer within %v", limit))
}

func (s *probeSession) run(ctx context.Context, c remote.Command) (remote.Result, error) {
	ctx, cancel := s.bounded(ctx)
	defer cancel()
	return s.host.Remote.Run(ctx, c)
}

// await abandons a call when the context ends. sshd does not close the session of a process that waits
// for a disk, so the call may last as long as the connection.
func await(ctx context.Context, call func() error) error {
	ended := make(chan error, 1)
	go func() { ended <- call() }()
	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// ask sends one line and reads one. A line that is no JSON is an error's text.
func (s *probeSession) ask(ctx context.Context, question, answer any) error {
	ctx, cancel := s.bounded(ctx)
	defer cancel()
	var line string
	err := json.NewEncoder(s.process.Stdin).Encode(question)
	if err == nil {
		err = await(ctx, func() (err error) {
			line, err = s.lines.ReadString('\n')
			return err
		})
	}
	if err == nil && json.Unmarshal([]byte(line), answer) != nil {
		err = errors.New(strings.TrimSpace(line))
	}
	if err != nil {
		return fmt.Errorf("%s: measure: %w", s.host.Name, err)
	}
	return nil
}

func (s *probeSession) close() {
	_ = s.process.Close() // the answers are in
	s.cleanUp()
}
