package pathprobe

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"muster/kvserver/sockets"
)

// lifetime frees the ports if the workstation is gone and sshd has not noticed.
const lifetime = 2 * time.Minute

// request is a line of JSON to the host. It has Try, or else the addresses of the stand-in with Name.
type request struct {
	ID     int
	Try    *Try
	Name   string
	Listen []string
}

type answer struct {
	ID int
	Result
}

// Serve answers the requests of a Client until the input ends.
func Serve(ctx context.Context, in io.Reader, out io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, lifetime)
	defer cancel()
	ended := make(chan error, 1)
	go func() { ended <- serve(ctx, json.NewDecoder(in), json.NewEncoder(out)) }()
	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func serve(ctx context.Context, in *json.Decoder, out *json.Encoder) error {
	var writing sync.Mutex
	reply := func(id int, r Result) {
		writing.Lock()
		defer writing.Unlock()
		_ = out.Encode(answer{id, r}) // the input ends, too
	}
	var s standIn
	defer s.close()
	for {
		var r request
		switch err := in.Decode(&r); {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		case r.Try != nil:
			go func() { reply(r.ID, r.Try.run(ctx)) }()
		default:
			reply(r.ID, s.listen(r.Name, r.Listen))
		}
	}
}

// standIn listens in the place of a member that does not run. Without a listener, a firewall that
// rejects connections looks like an open port.
type standIn struct{ listeners []net.Listener }

func (s *standIn) listen(name string, addresses []string) Result {
	s.close()
	for _, address := range addresses {
		listener, err := sockets.New(sockets.Options{}).Listen("tcp", address)
		if err != nil {
			s.close()
			return Result{Outcome: Refused, Error: err.Error()}
		}
		s.listeners = append(s.listeners, listener)
		go greet(listener, name)
	}
	return Result{Outcome: Works}
}

func (s *standIn) close() {
	for _, listener := range s.listeners {
		_ = listener.Close()
	}
	s.listeners = nil
}

func greet(listener net.Listener, name string) {
	for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
		go func() {
			fmt.Fprintln(conn, name)
			_, _ = io.CopyN(conn, conn, largeMessage) // the sender judges
			_ = conn.Close()
		}()
	}
}
