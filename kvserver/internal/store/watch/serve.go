package watch

import "context"

// Serve passes the results of Next to send until one of them fails.
func (s *Stream) Serve(ctx context.Context, send func([]Response) error) error {
	for {
		responses, err := s.Next(ctx)
		if err == nil {
			err = send(responses)
		}
		if err != nil {
			return err
		}
	}
}
