package lab

import (
	"bytes"
	"fmt"
	"net"
	"sync"
	"time"
)

// moveAway puts one slow link between the workstation and the sshd of all hosts, in place of the bastion.
func (h *hosts) moveAway(roundTrip time.Duration, bitsPerSecond float64) {
	h.machines[behindBastion].Must("iptables -F INPUT")
	out, back := &direction{delay: roundTrip / 2, rate: bitsPerSecond / 8}, &direction{delay: roundTrip / 2, rate: bitsPerSecond / 8}
	inventory := "cluster: lab\npki: {dir: pki}\ncontrollers:\n"
	config := fmt.Sprintf("IdentityFile %[1]s/.ssh/id_ed25519\nUserKnownHostsFile %[1]s/.ssh/known_hosts\nBatchMode yes\n", h.state)
	for i, name := range h.names {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			h.t.Fatal(err)
		}
		h.t.Cleanup(func() { _ = listener.Close() })
		go func() {
			for near, err := listener.Accept(); err == nil; near, err = listener.Accept() {
				time.AfterFunc(roundTrip, func() { // the handshake of TCP
					far, err := net.Dial("tcp", net.JoinHostPort(h.address(i), "22"))
					if err != nil {
						_ = near.Close()
						return
					}
					go out.carry(near, far)
					back.carry(far, near)
				})
			}
		}()
		inventory += fmt.Sprintf("- {name: %s, address: %s, internalAddress: %[2]s}\n", name, h.address(i))
		config += fmt.Sprintf("Host %s %s\nHostKeyAlias %[2]s\nHostName 127.0.0.1\nPort %d\n", name, h.address(i), listener.Addr().(*net.TCPAddr).Port)
		if i == behindBastion {
			config += "User admin\n"
		}
	}
	h.workstation.Write("inventory.yaml", inventory)
	h.workstation.Write("ssh_config", config)
	h.workstation.Write(".ssh/config", config)
}

// direction is one half of a link. All connections share its rate.
type direction struct {
	delay time.Duration
	rate  float64 // bytes per second

	mu        sync.Mutex
	busyUntil time.Time
}

// book returns when so many further bytes arrive.
func (d *direction) book(size int) time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	if now := time.Now(); now.After(d.busyUntil) {
		d.busyUntil = now
	}
	d.busyUntil = d.busyUntil.Add(time.Duration(float64(size) / d.rate * float64(time.Second)))
	return d.busyUntil.Add(d.delay)
}

func (d *direction) carry(from, to net.Conn) {
	type packet struct {
		data    []byte
		arrives time.Time
	}
	underway := make(chan packet, 1024)
	defer close(underway)
	go func() {
		for p := range underway {
			<-time.After(time.Until(p.arrives))
			_, _ = to.Write(p.data) // the other direction notices the end
		}
		_ = to.Close()
	}()
	buffer := make([]byte, 32<<10)
	for n, err := from.Read(buffer); err == nil; n, err = from.Read(buffer) {
		arrives := d.book(n)
		underway <- packet{bytes.Clone(buffer[:n]), arrives}
		<-time.After(time.Until(arrives) - 3*d.delay) // the link buffers one round trip
	}
}
