package main

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"muster/kvserver/test/benchmark/hrtimer"
)

// startRelays puts a relay before each peer port, if the members are to be apart.
func (c *cluster) startRelays() error {
	if c.kind.roundTrip == 0 {
		return nil
	}
	for _, m := range c.members {
		listener, err := net.Listen("tcp", strings.TrimPrefix(m.peerURL, "https://"))
		if err != nil {
			return err
		}
		c.relays = append(c.relays, listener)
		port, err := freePort()
		if err != nil {
			return err
		}
		address := fmt.Sprintf("%s:%d", loopback, port)
		m.relayedURL = "https://" + address
		go relay(listener, address, c.kind.roundTrip/2)
	}
	return nil
}

// relay passes the connections of a listener on to an address, and delays both directions. Unlike tc
// netem it needs neither root nor a kernel module. It ends with the listener.
func relay(listener net.Listener, address string, oneWay time.Duration) {
	for {
		near, err := listener.Accept()
		if err != nil {
			return
		}
		far, err := net.Dial("tcp", address)
		if err != nil {
			_ = near.Close()
			continue
		}
		go copyLate(far, near, oneWay)
		go copyLate(near, far, oneWay)
	}
}

// copyLate keeps reading while earlier data waits, so that the delay does not limit the throughput.
func copyLate(to, from net.Conn, delay time.Duration) {
	defer func() { _ = to.Close() }()
	timer, err := hrtimer.New()
	if err != nil {
		fmt.Fprintln(os.Stderr, "a relay drops a connection:", err)
		return
	}
	defer timer.Close()
	type chunk struct {
		data []byte
		due  time.Time
	}
	chunks := make(chan chunk, 1024)
	go func() {
		defer close(chunks)
		for buffer := make([]byte, 64<<10); ; {
			n, err := from.Read(buffer)
			if err != nil {
				return
			}
			chunks <- chunk{due: time.Now().Add(delay), data: bytes.Clone(buffer[:n])}
		}
	}()
	for c := range chunks {
		err := timer.Until(c.due)
		if err == nil {
			_, err = to.Write(c.data)
		}
		if err != nil {
			_ = from.Close()
		}
	}
}
