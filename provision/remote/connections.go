package remote

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/crypto/ssh"

	"muster/provision/hint"
	"muster/provision/remote/internal/openssh"
)

const (
	// maxConnections limits the logins to one host.
	maxConnections = 32
	// releaseTime is how long sshd may take to notice that a session has ended.
	releaseTime = 20 * time.Millisecond
	// spareTime is how long an unused session is kept. sshd may close idle ones (ChannelTimeout).
	spareTime = 5 * time.Second
)

// loginAgain returns a further connection, which does not go through one of the used masters.
type loginAgain func(ctx context.Context, used []*openssh.Master) (*ssh.Client, error)

// connections are the SSH connections to one host. There is one, unless sshd allows fewer sessions
// on it than muster needs (MaxSessions). They end together, because any of them may hold a lock.
type connections struct {
	login loginAgain
	// alive ends with the first connection that ends.
	alive context.Context
	end   context.CancelFunc
	// growing allows one login at a time, because sshd drops simultaneous ones (MaxStartups).
	growing chan struct{}
	link    link
	// spare offers a session that was opened in advance, which saves a command one of its two round trips.
	spare chan *ssh.Session
	// preparing is set while a spare is opened or offered. scarce is set once sshd has refused or closed a session.
	preparing, scarce atomic.Bool

	mu      sync.Mutex
	clients []*ssh.Client
}

func newConnections(first *ssh.Client, login loginAgain) *connections {
	c := &connections{login: login, growing: make(chan struct{}, 1), spare: make(chan *ssh.Session)}
	c.alive, c.end = context.WithCancel(context.Background())
	c.add(first)
	return c
}

func (c *connections) add(client *ssh.Client) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.clients = append(c.clients, client)
	context.AfterFunc(c.alive, func() { _ = client.Close() })
	go func() {
		_ = client.Wait()
		c.end()
	}()
}

func (c *connections) all() []*ssh.Client {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.clients)
}

// session returns an unused session, and opens the next one in the background.
func (c *connections) session(ctx context.Context) (*ssh.Session, error) {
	session, err := c.open(ctx)
	if err == nil && !c.scarce.Load() && c.preparing.CompareAndSwap(false, true) {
		go c.prepare()
	}
	return session, err
}

// prepare offers one session after the other, until one stays unused.
func (c *connections) prepare() {
	defer c.preparing.Store(false)
	for !c.scarce.Load() {
		session, err := c.on(c.all()[0])
		if err != nil {
			return
		}
		select {
		case c.spare <- session:
		case <-c.alive.Done():
			return
		case <-time.After(spareTime):
			_ = session.Close()
			return
		}
	}
}

func (c *connections) on(client *ssh.Client) (*ssh.Session, error) {
	begun := time.Now()
	session, err := client.NewSession()
	if err == nil {
		c.link.measured(time.Since(begun))
	} else if isRefusal(err) {
		c.scarce.Store(true)
	}
	return session, err
}

// open logs in again if no connection has room for a session.
func (c *connections) open(ctx context.Context) (*ssh.Session, error) {
	if session, err := c.onExisting(); !isRefusal(err) {
		return session, err
	}
	select {
	case c.growing <- struct{}{}:
		defer func() { <-c.growing }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	<-time.After(releaseTime)
	session, err := c.onExisting()
	if !isRefusal(err) {
		return session, err
	}
	if len(c.all()) < maxConnections {
		if session, err = c.onNew(ctx); err == nil {
			return session, nil
		}
	}
	return nil, hint.Add(fmt.Errorf("sshd allows no further session: %w", err), "set MaxSessions 10 in sshd_config on the host")
}

func (c *connections) onExisting() (session *ssh.Session, err error) {
	select {
	case session = <-c.spare:
		return session, nil
	default:
	}
	// The oldest connections have the sessions that last.
	for _, client := range slices.Backward(c.all()) {
		if session, err = c.on(client); !isRefusal(err) {
			break
		}
	}
	return session, err
}

func (c *connections) onNew(ctx context.Context) (*ssh.Session, error) {
	var used []*openssh.Master
	for _, client := range c.all() {
		if master := openssh.MasterOf(client); master != nil {
			used = append(used, master)
		}
	}
	for {
		client, err := c.login(ctx, used)
		if err != nil {
			return nil, err
		}
		session, err := client.NewSession()
		if err == nil {
			c.add(client)
			return session, nil
		}
		_ = client.Close()
		master := openssh.MasterOf(client)
		if master == nil || !master.Shared() || !isRefusal(err) {
			return nil, err
		}
		used = append(used, master) // another Host has its sessions
	}
}

func isRefusal(err error) bool {
	var refused *ssh.OpenChannelError
	return errors.As(err, &refused)
}
