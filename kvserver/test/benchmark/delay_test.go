package main

import (
	"io"
	"net"
	"testing"
	"time"
)

// BenchmarkRelay shows the round trip that a relay really gives, which should be little more than its name.
func BenchmarkRelay(b *testing.B) {
	for _, roundTrip := range []time.Duration{0, 2 * time.Millisecond, 30 * time.Millisecond} {
		b.Run(roundTrip.String(), func(b *testing.B) {
			conn := dialEcho(b, roundTrip)
			var took []float64
			for message := make([]byte, 100); b.Loop(); {
				begun := time.Now()
				if _, err := conn.Write(message); err != nil {
					b.Fatal(err)
				}
				if _, err := io.ReadFull(conn, message); err != nil {
					b.Fatal(err)
				}
				took = append(took, milliseconds(begun))
			}
			b.ReportMetric(median(took), "p50-ms")
			b.ReportMetric(quantile(took, 99), "p99-ms")
		})
	}
}

// dialEcho connects through a relay to a server that returns what it gets.
func dialEcho(b *testing.B, roundTrip time.Duration) net.Conn {
	listen := func() net.Listener {
		listener, err := net.Listen("tcp", loopback+":0")
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { _ = listener.Close() })
		return listener
	}
	near, far := listen(), listen()
	go relay(near, far.Addr().String(), roundTrip/2)
	go func() {
		if conn, err := far.Accept(); err == nil {
			_, _ = io.Copy(conn, conn)
			_ = conn.Close()
		}
	}()
	conn, err := net.Dial("tcp", near.Addr().String())
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = conn.Close() })
	return conn
}
