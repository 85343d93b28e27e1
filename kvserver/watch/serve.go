package watch

import "context"

// Serve passes the results of Next to send until one of them fails. While watchers catch up, it reads
// the next part of the history during send. If reading and sending took turns, a stream that fell behind
// under a high load would stay behind.
func (s *Stream) Serve(ctx context.Context, send func([]Response) error) error {
	type result struct {
		responses []Response
		err       error
	}
	ahead := make(chan result, 1)
	responses, err := s.Next(ctx)
	for err == nil {
		lags := s.lags()
		if lags {
			go func() {
				responses, err := s.Next(ctx)
				ahead <- result{responses, err}
			}()
		}
		if err := send(responses); err != nil {
			return err
		}
		if lags {
			next := <-ahead
			responses, err = next.responses, next.err
		} else {
			responses, err = s.Next(ctx)
		}
	}
	return err
}

func (s *Stream) lags() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.lagging) > 0
}
