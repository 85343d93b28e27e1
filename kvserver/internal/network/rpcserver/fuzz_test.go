package rpcserver_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"muster/kvserver/internal/network/rpcserver"
)

// single accepts one connection.
type single struct{ conns chan net.Conn }

func (s single) Accept() (net.Conn, error) {
	if conn, ok := <-s.conns; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (s single) Close() error   { return nil }
func (s single) Addr() net.Addr { return &net.TCPAddr{} }

// FuzzConnection sends any bytes after the preface. The server must end the connection when the
// client does, without a panic.
func FuzzConnection(f *testing.F) {
	var request, fields bytes.Buffer
	framer, encoder := http2.NewFramer(&request, nil), hpack.NewEncoder(&fields)
	for _, field := range [][2]string{{":method", "POST"}, {":scheme", "http"}, {":path", "/etcdserverpb.KV/Put"}, {"content-type", "application/grpc"}, {"te", "trailers"}} {
		if err := encoder.WriteField(hpack.HeaderField{Name: field[0], Value: field[1]}); err != nil {
			f.Fatal(err)
		}
	}
	if err := errors.Join(framer.WriteSettings(),
		framer.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: fields.Bytes(), EndHeaders: true}),
		framer.WriteData(1, true, []byte{0, 0, 0, 0, 2, 0xa, 0}), framer.WriteRSTStream(1, http2.ErrCodeCancel),
		framer.WritePing(false, [8]byte{}), framer.WriteWindowUpdate(0, 100)); err != nil {
		f.Fatal(err)
	}
	f.Add(request.Bytes())
	f.Fuzz(func(t *testing.T, frames []byte) {
		server := rpcserver.New(rpcserver.Config{
			Methods: rpcserver.Methods{"/etcdserverpb.KV/Put": func(context.Context, func(any) error) (any, error) {
				return nil, errors.New("no")
			}},
			Others: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				_, _ = io.Copy(io.Discard, r.Body)
				_, _ = fmt.Fprint(w, r.URL)
			}),
			MaxMessage: 1 << 20, MaxHeader: 1 << 16, MaxStreams: math.MaxUint32, MinPing: time.Second,
		})
		client, conn := net.Pipe()
		listener := single{make(chan net.Conn, 1)}
		listener.conns <- conn
		close(listener.conns)
		_ = server.Serve(listener)
		go func() { _, _ = io.Copy(io.Discard, client) }()
		_, _ = client.Write(append([]byte(http2.ClientPreface), frames...))
		_ = client.Close()
		server.Stop(t.Context())
	})
}
