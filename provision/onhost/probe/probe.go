// Package probe measures, on a host, what a member will depend on there: who can
// be reached how fast, and how long the disk takes to flush a write. Several
// hosts measure at the same time and accept each other's connections; muster
// leads them over the standard streams, one line of JSON at a time.
package probe

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"muster/provision/onhost/pathprobe"
)

// Opening is what a host is asked first: to accept connections at these
// addresses until its input ends, where nobody else does.
type Opening struct {
	Listen []string `json:"listen"`
}

// Opened is the answer.
type Opened struct {
	// Taken are the addresses on which another process listens.
	Taken []string `json:"taken,omitempty"`
	// Failed maps each other address that cannot be opened to its listen error.
	Failed map[string]string `json:"failed,omitempty"`
}

// Measuring is what a host is asked when all of them accept connections.
type Measuring struct {
	// Dial are the addresses to connect to.
	Dial []string `json:"dial"`
	// Source is the address that the member of the host advertises; zero for a name.
	Source netip.Addr `json:"source,omitzero"`
}

// Measured is the answer.
type Measured struct {
	Trips map[string]Trip `json:"trips"`
	Sync  Sync            `json:"sync"`
}

// Trip is how connecting to one address went. Opening a TCP connection takes
// one round trip.
type Trip struct {
	Median time.Duration `json:"median"` // nanoseconds
	Worst  time.Duration `json:"worst"`
	// Error says why it was not possible; it may be one of several attempts.
	Error string `json:"error,omitempty"`
	// Data says whether data has arrived, too. Lost data is an Error.
	Data Delivery `json:"data,omitempty"`
	// LostPercent is the share of the handshakes with an open port that have lost a packet; 0 unless that
	// was more than a stray one. Median and Worst are those of the others.
	LostPercent int `json:"lostPercent,omitempty"`
}

// Sync is how long writing 4 KiB and flushing them to disk takes.
type Sync struct {
	Median time.Duration `json:"median"` // nanoseconds
	P99    time.Duration `json:"p99"`
	Worst  time.Duration `json:"worst"`
	// Error says why it was not measured.
	Error string `json:"error,omitempty"`
	// Hangs reports that the disk has not answered in time.
	Hangs bool `json:"hangs,omitempty"`
}

const (
	attempts    = 8
	dialTimeout = 2 * time.Second

	syncWrites = 200
	syncBytes  = 4 << 10
	// syncLimit ends the measurement on a slow disk.
	syncLimit = 2 * time.Second
	// hangLimit ends the wait for that measurement.
	hangLimit = 10 * time.Second
)

// Serve answers on out what is asked on in. The disk is that of Near(dir), where a
// file is made and removed again. It returns when in ends.
func Serve(ctx context.Context, in io.Reader, out io.Writer, dir string) error {
	lines, answers := json.NewDecoder(bufio.NewReader(in)), json.NewEncoder(out)
	var opening Opening
	if err := lines.Decode(&opening); err != nil {
		return fmt.Errorf("read the addresses to listen on: %w", err)
	}
	// An exit while the disk hangs could leave the file behind. The ports are closed before this wait.
	var writing sync.WaitGroup
	defer writing.Wait()
	opened, listeners := listen(ctx, opening.Listen)
	defer listeners.close()
	if err := answers.Encode(opened); err != nil {
		return err
	}
	var m Measuring
	if err := lines.Decode(&m); err != nil {
		return fmt.Errorf("read the addresses to connect to: %w", err)
	}
	// One after the other: flushing takes time away from connecting.
	result := Measured{Trips: connect(ctx, m)}
	result.Sync = unlessHanging(&writing, hangLimit, func() Sync { return flush(ctx, Near(dir)) })
	if err := answers.Encode(result); err != nil {
		return err
	}
	if _, err := lines.Token(); !errors.Is(err, io.EOF) {
		return fmt.Errorf("unexpected input after the measurement: %w", err)
	}
	return nil
}

// ServePaths tries single paths for muster until in ends. Its messages may change with each release.
func ServePaths(ctx context.Context, in io.Reader, out io.Writer) error {
	return pathprobe.Serve(ctx, in, out)
}

type listeners []net.Listener

func (all listeners) close() {
	for _, l := range all {
		_ = l.Close() // nothing is lost
	}
}

func listen(ctx context.Context, addresses []string) (Opened, listeners) {
	opened := Opened{Failed: map[string]string{}}
	var all listeners
	var config net.ListenConfig
	for _, address := range addresses {
		l, err := config.Listen(ctx, "tcp", address)
		switch {
		case errors.Is(err, syscall.EADDRINUSE):
			opened.Taken = append(opened.Taken, address)
		case err != nil:
			opened.Failed[address] = err.Error()
		default:
			all = append(all, l)
			go accept(l)
		}
	}
	return opened, all
}

func accept(l net.Listener) {
	for {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		go func() {
			_, _ = io.Copy(io.Discard, conn) // the sender judges
			_ = conn.Close()
		}()
	}
}

// connect measures all addresses at the same time: they are few, and a host
// that does not answer takes its time.
func connect(ctx context.Context, m Measuring) map[string]Trip {
	trips := map[string]Trip{}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, address := range m.Dial {
		wg.Go(func() {
			t := trip(ctx, pathprobe.Try{Address: address, Source: m.Source})
			mu.Lock()
			defer mu.Unlock()
			trips[address] = t
		})
	}
	wg.Wait()
	return trips
}

// trip measures between the two addresses that a member would use.
func trip(ctx context.Context, path pathprobe.Try) Trip {
	first, err := path.Dial(ctx)
	if errors.Is(err, context.DeadlineExceeded) {
		return Trip{Error: path.Unanswered().Error}
	} else if err != nil {
		return Trip{Error: err.Error()}
	}
	_ = first.Close() // nothing was sent
	address := first.RemoteAddr().String()
	dialer := &net.Dialer{Timeout: dialTimeout, LocalAddr: &net.TCPAddr{IP: first.LocalAddr().(*net.TCPAddr).IP}}
	return openPort{
		shake:   func() handshake { return shake(ctx, dialer, address) },
		deliver: func() Delivery { return deliver(ctx, dialer, address, pathprobe.Patience) },
	}.measure()
}

// unlessHanging gives up on a measurement, because no signal interrupts a system call that waits for a disk.
func unlessHanging(running *sync.WaitGroup, limit time.Duration, measure func() Sync) Sync {
	result := make(chan Sync, 1)
	running.Go(func() { result <- measure() })
	select {
	case s := <-result:
		return s
	case <-time.After(limit):
		return Sync{Hangs: true, Error: fmt.Sprintf("a test write has not ended within %v", limit)}
	}
}

func flush(ctx context.Context, dir string) (s Sync) {
	took, err := flushes(ctx, dir)
	if err != nil {
		return Sync{Error: err.Error()}
	}
	slices.Sort(took)
	return Sync{Median: took[len(took)/2], P99: took[len(took)*99/100], Worst: took[len(took)-1]}
}

func flushes(ctx context.Context, dir string) (took []time.Duration, err error) {
	f, err := os.CreateTemp(dir, ".muster-probe-*")
	if err != nil {
		return nil, err
	}
	// Unlink the file now, so that a killed process does not leave it behind.
	if err := os.Remove(f.Name()); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	defer f.Close()
	block := make([]byte, syncBytes)
	for begun := time.Now(); len(took) < syncWrites && time.Since(begun) < syncLimit && ctx.Err() == nil; {
		at := time.Now()
		if _, err := f.Write(block); err != nil {
			return nil, err
		}
		if err := f.Sync(); err != nil {
			return nil, err
		}
		took = append(took, time.Since(at))
	}
	if len(took) == 0 {
		return nil, context.Cause(ctx)
	}
	return took, nil
}

// Near returns the closest directory that exists at a path or above: what is
// flushed there is flushed to the same disk.
func Near(path string) string {
	for path = filepath.Clean(path); ; path = filepath.Dir(path) {
		if info, err := os.Stat(path); err == nil && info.IsDir() || path == filepath.Dir(path) {
			return path
		}
	}
}
