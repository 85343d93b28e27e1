// Package openssh runs SSH connections over a master of the installed ssh: one that it starts, or one that the user has open.
// provision/remote/DESIGN.md has the reasons for its rules.
package openssh

import (
	"context"
	"errors"
	"io"
	"net"
	"sync/atomic"

	"golang.org/x/crypto/ssh"
)

// Master is one login of ssh, which several clients can use.
type Master struct {
	open func(kind string, data []byte) (ssh.Channel, <-chan *ssh.Request, error)
	// alive ends with the connection.
	alive    context.Context
	stop     func()
	borrowed bool
	printed  string
	clients  atomic.Int32
}

// Alive reports whether the master is still connected.
func (m *Master) Alive() bool { return m.alive.Err() == nil }

// Borrowed reports whether the master is the user's.
func (m *Master) Borrowed() bool { return m.borrowed }

// Printed returns what ssh has printed between its last question and the login.
func (m *Master) Printed() string { return m.printed }

// Shared reports whether others may have sessions on the master.
func (m *Master) Shared() bool { return m.borrowed || m.clients.Load() > 1 }

// Close closes all clients. It ends a master of Start, and leaves one of Borrow running.
func (m *Master) Close() { m.stop() }

// Client returns a client whose Close closes only its own channels. It has no global requests and no ConnMetadata.
func (m *Master) Client() *ssh.Client {
	m.clients.Add(1)
	s := &share{master: m}
	s.alive, s.end = context.WithCancel(m.alive)
	channels, requests := make(chan ssh.NewChannel), make(chan *ssh.Request)
	close(channels)
	close(requests)
	return ssh.NewClient(s, channels, requests)
}

// MasterOf returns nil for a client with a connection of its own.
func MasterOf(client *ssh.Client) *Master {
	if s, ok := client.Conn.(*share); ok {
		return s.master
	}
	return nil
}

// share is the ssh.Conn of one client.
type share struct {
	ssh.ConnMetadata
	master *Master
	alive  context.Context
	end    context.CancelFunc
}

func (s *share) OpenChannel(kind string, data []byte) (ssh.Channel, <-chan *ssh.Request, error) {
	if s.alive.Err() != nil {
		return nil, nil, net.ErrClosed
	}
	channel, requests, err := s.master.open(kind, data)
	if err != nil {
		return nil, nil, err
	}
	return &sharedChannel{channel, context.AfterFunc(s.alive, func() { _ = channel.Close() })}, requests, nil
}

// SendRequest sends nothing: a master ends the connection at a request that it does not know.
func (*share) SendRequest(string, bool, []byte) (bool, []byte, error) {
	return false, nil, errors.ErrUnsupported
}

func (s *share) Close() error {
	s.end()
	return nil
}

func (s *share) Wait() error {
	<-s.alive.Done()
	return io.EOF
}

type sharedChannel struct {
	ssh.Channel
	forget func() bool
}

func (c *sharedChannel) Close() error {
	c.forget()
	return c.Channel.Close()
}
