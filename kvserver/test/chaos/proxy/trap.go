package proxy

import (
	"bytes"
	"io"
)

// Trap stalls the first connection that carries a marker, so that a fault can hit in the middle
// of a message.
type Trap struct {
	// Sprung yields the line once its data is held back.
	Sprung chan Line

	network  *Network
	marker   []byte
	left     int // bytes that still pass
	released chan struct{}
}

// Trap sets the only trap of the network. From the marker on, so many bytes still pass.
func (n *Network) Trap(marker string, passing int) *Trap {
	t := &Trap{Sprung: make(chan Line, 1), network: n, marker: []byte(marker), left: passing, released: make(chan struct{})}
	n.trap.Store(t)
	return t
}

// Release removes the trap, and lets its data pass.
func (t *Trap) Release() {
	t.network.trap.CompareAndSwap(t, nil)
	close(t.released)
}

// catch returns the trap if data is the first to contain its marker.
func (n *Network) catch(data []byte) *Trap {
	t := n.trap.Load()
	if t == nil {
		return nil
	}
	at := bytes.Index(data, t.marker)
	if at < 0 || !n.trap.CompareAndSwap(t, nil) {
		return nil
	}
	t.left += at
	return t
}

// trapWriter is one direction of a connection.
type trapWriter struct {
	to      io.Writer
	network *Network
	line    Line
	trap    *Trap
}

func (w *trapWriter) write(data []byte) error {
	if w.trap == nil {
		w.trap = w.network.catch(data)
	}
	if t := w.trap; t != nil {
		if t.left < len(data) {
			if _, err := w.to.Write(data[:t.left]); err != nil {
				return err
			}
			t.Sprung <- w.line
			<-t.released
			data, w.trap = data[t.left:], nil
		}
		t.left -= len(data)
	}
	_, err := w.to.Write(data)
	return err
}
