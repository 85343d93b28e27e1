package sockets

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

func TestSlowLookupServesTheNextAttempts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const name, lookup = "member:2380", 5 * time.Second
		var s slowNames
		connects := func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			defer cancel()
			_, err := s.dial(ctx, name, func(ctx context.Context, at string) (net.Conn, error) {
				if at == name {
					<-time.After(lookup)
				}
				conn, _ := net.Pipe()
				return conn, ctx.Err()
			})
			return err == nil
		}
		for range 2 {
			if connects() {
				t.Error("a connection opens without a recent lookup")
			}
			<-time.After(lookup)
			if !connects() {
				t.Error("the lookup has ended, and its result is not used")
			}
			<-time.After(rememberFor)
		}
	})
}
