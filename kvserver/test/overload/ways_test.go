package overload

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"

	"github.com/gorilla/websocket"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

// way is one way into the server.
type way struct {
	name, front string
	http2       bool
	// proxied connections begin with a request that is not gRPC, so net/http serves them, as it does those of a proxy.
	proxied bool
	header  http.Header
	// encode returns no path if this way has no such request.
	encode func(proto.Message) (path string, body []byte)
}

const websocketWay = "websocket"

func ways() []way {
	kind := func(name string) http.Header { return http.Header{"Content-Type": {name}} }
	grpcKind, compressed := kind("application/grpc"), kind("application/grpc")
	compressed.Set("Grpc-Encoding", "gzip")
	return []way{
		{name: "gRPC", front: "own", http2: true, header: grpcKind, encode: asGRPC},
		{name: "compressed gRPC", front: "own", http2: true, header: compressed, encode: asCompressed},
		{name: "gRPC of a proxy", front: "own", http2: true, proxied: true, header: grpcKind, encode: asGRPC},
		{name: "grpc-go", front: "grpc", http2: true, header: grpcKind, encode: asGRPC},
		{name: "JSON", front: "own", header: kind("application/json"), encode: asJSON},
		{name: "JSON on HTTP2", front: "grpc", http2: true, proxied: true, header: kind("application/json"), encode: asJSON},
		{name: websocketWay, front: "grpc", encode: asWatch},
		{name: "version 2", front: "grpc", header: kind("application/x-www-form-urlencoded"), encode: asForm},
	}
}

func methodOf(m proto.Message) string {
	return strings.TrimSuffix(string(m.ProtoReflect().Descriptor().Name()), "Request")
}

func framed(format byte, data []byte) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{format}, uint32(len(data))), data...)
}

func asGRPC(m proto.Message) (string, []byte) {
	data, _ := proto.Marshal(m)
	return "/etcdserverpb.KV/" + methodOf(m), framed(0, data)
}

func asCompressed(m proto.Message) (string, []byte) {
	path, plain := asGRPC(m)
	var packed bytes.Buffer
	w, _ := gzip.NewWriterLevel(&packed, gzip.BestSpeed)
	_, _ = w.Write(plain[5:])
	_ = w.Close()
	return path, framed(1, packed.Bytes())
}

func asJSON(m proto.Message) (string, []byte) {
	text, _ := protojson.Marshal(m)
	return "/v3/kv/" + strings.ToLower(methodOf(m)), text
}

// asWatch makes a watch of a put, because a websocket answers only streams.
func asWatch(m proto.Message) (string, []byte) {
	put, ok := m.(*pb.PutRequest)
	if !ok {
		return "", nil
	}
	create := &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: put.GetValue()}}
	_, text := asJSON(&pb.WatchRequest{RequestUnion: create})
	return "/v3/watch", text
}

func asForm(m proto.Message) (string, []byte) {
	if put, ok := m.(*pb.PutRequest); ok {
		return "/v2/keys/" + string(put.GetKey()) + "?noValueOnSuccess=true", append([]byte("value="), put.GetValue()...)
	}
	return "", nil
}

var errRetry = errors.New("the status says retry")

// dialSmall keeps what a sender cannot send out of the memory of the kernel.
func dialSmall(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := (&net.Dialer{}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return conn, conn.(*net.TCPConn).SetWriteBuffer(128 << 10)
}

// connect returns a client. With HTTP/2, it has one connection.
func (w way) connect(ctx context.Context, url string) (*http.Client, error) {
	transport := &http.Transport{DialContext: dialSmall, Protocols: &http.Protocols{}}
	transport.Protocols.SetHTTP1(!w.http2)
	transport.Protocols.SetUnencryptedHTTP2(w.http2)
	client := &http.Client{Transport: transport}
	switch {
	case w.proxied:
		return client, outcome(client.Get(url + "/version"))
	case w.http2:
		path, body := w.encode(&pb.RangeRequest{Key: []byte("k")})
		return client, w.send(ctx, client, url+path, bytes.NewReader(body), len(body))
	}
	return client, nil
}

// send returns errRetry for a refusal that clients retry.
func (w way) send(ctx context.Context, client *http.Client, url string, body io.Reader, length int) error {
	if w.name == websocketWay {
		return sendAsMessage(ctx, url, body)
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, body)
	if err != nil {
		return err
	}
	if strings.Contains(url, "/v2/") {
		request.Method = http.MethodPut
	}
	request.Header, request.ContentLength = w.header, int64(length)
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	if response.StatusCode == http.StatusServiceUnavailable && response.Header.Get("Retry-After") != "" {
		return errors.Join(errRetry, response.Body.Close())
	}
	if response.Header.Get("Grpc-Status") == "" {
		err = outcome(response, nil)
	} else {
		response.Trailer, err = response.Header, response.Body.Close()
	}
	switch response.Trailer.Get("Grpc-Status") {
	case "", "0":
		return err
	case "14":
		return errRetry
	}
	return errors.New(response.Trailer.Get("Grpc-Message"))
}

func sendAsMessage(ctx context.Context, url string, body io.Reader) error {
	conn, response, err := (&websocket.Dialer{NetDialContext: dialSmall}).DialContext(ctx, "ws"+strings.TrimPrefix(url, "http"), nil)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	go func() { // the reader notices a failed write
		if message, err := conn.NextWriter(websocket.TextMessage); err == nil && errorOf(io.Copy(message, body)) == nil {
			_ = message.Close()
		}
	}()
	_, answer, err := conn.ReadMessage()
	switch {
	case err != nil || bytes.Contains(answer, []byte("created")):
		return err
	case bytes.Contains(bytes.ReplaceAll(answer, []byte(" "), nil), []byte(`"code":14`)):
		return errRetry
	}
	return fmt.Errorf("the answer is %s", answer)
}
