package overload

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// sendFrames begins some requests on one connection, and lets each write what follows its header fields. It
// returns the first refusal, or nil when the member has read everything.
func sendFrames(url, method string, requests int, each func(f *http2.Framer, stream uint32) error) error {
	conn, err := net.Dial("tcp", strings.TrimPrefix(url, "http://"))
	if err != nil {
		return err
	}
	defer conn.Close()
	framer := http2.NewFramer(conn, conn)
	framer.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
	_, err = conn.Write([]byte(http2.ClientPreface))
	if err = errors.Join(err, conn.SetDeadline(time.Now().Add(time.Minute)), framer.WriteSettings()); err != nil {
		return err
	}
	go func() { // the reader notices a failed write
		var block bytes.Buffer
		encoder := hpack.NewEncoder(&block)
		for i := range requests {
			block.Reset()
			for field := range slices.Chunk([]string{":method", "POST", ":scheme", "http", ":path", method, "content-type", "application/grpc"}, 2) {
				_ = encoder.WriteField(hpack.HeaderField{Name: field[0], Value: field[1]})
			}
			stream := uint32(2*i + 1)
			err := framer.WriteHeaders(http2.HeadersFrameParam{StreamID: stream, BlockFragment: block.Bytes(), EndHeaders: true})
			if err != nil || each(framer, stream) != nil {
				return
			}
		}
		_ = framer.WritePing(false, [8]byte{})
	}()
	return firstRefusal(framer)
}

func firstRefusal(framer *http2.Framer) error {
	for {
		frame, err := framer.ReadFrame()
		if err != nil {
			return err
		}
		switch f := frame.(type) {
		case *http2.PingFrame:
			return nil
		case *http2.RSTStreamFrame:
			return fmt.Errorf("reset: %v", f.ErrCode)
		case *http2.MetaHeadersFrame:
			if f.StreamEnded() && strings.Contains(fmt.Sprint(f.Fields), `"grpc-status" = "8"`) {
				return fmt.Errorf("refused: %v", f.Fields)
			}
		}
	}
}

// canceledPut writes a whole put, and cancels it.
func canceledPut(f *http2.Framer, stream uint32) error {
	return errors.Join(f.WriteData(stream, true, []byte{0, 0, 0, 0, 3, 0xa, 1, 'k'}), f.WriteRSTStream(stream, http2.ErrCodeCancel))
}
