package pathprobe

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"io"
	"sync"
	"sync/atomic"
)

// Client sends requests to Serve. It may be used from many goroutines.
type Client struct {
	writing sync.Mutex
	out     *json.Encoder
	lastID  atomic.Int64
	waiting sync.Map // a chan Result for each ID

	ended chan struct{}
	cause error // valid after ended
}

// NewClient takes the input and the output of Serve. A line that is no answer is the text of an error.
func NewClient(requests io.Writer, answers io.Reader) *Client {
	c := &Client{out: json.NewEncoder(requests), ended: make(chan struct{}), cause: errors.New("musterctl probe has ended")}
	go func() {
		defer close(c.ended)
		for lines := bufio.NewScanner(answers); lines.Scan(); {
			var a answer
			if json.Unmarshal(lines.Bytes(), &a) != nil {
				c.cause = errors.New(lines.Text())
				return
			}
			if result, waits := c.waiting.LoadAndDelete(a.ID); waits {
				result.(chan Result) <- a.Result
			}
		}
	}()
	return c
}

// Try returns an error if the result is unknown.
func (c *Client) Try(ctx context.Context, t Try) (Result, error) { return c.ask(ctx, request{Try: &t}) }

// Listen moves the stand-in to other addresses.
func (c *Client) Listen(ctx context.Context, name string, addresses ...string) (Result, error) {
	return c.ask(ctx, request{Name: name, Listen: addresses})
}

func (c *Client) ask(ctx context.Context, r request) (Result, error) {
	r.ID = int(c.lastID.Add(1))
	result := make(chan Result, 1)
	c.waiting.Store(r.ID, result)
	c.writing.Lock()
	_ = c.out.Encode(r) // the output of the program has the cause
	c.writing.Unlock()
	select {
	case r := <-result:
		return r, nil
	case <-c.ended:
		return Result{}, c.cause
	case <-ctx.Done():
		return Result{}, context.Cause(ctx)
	}
}
