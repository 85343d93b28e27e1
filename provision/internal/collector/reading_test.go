package collector

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"syscall"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"muster/provision/base/reading"
	"muster/provision/internal/diagnosis"
	"muster/provision/remote"
)

func stateOf[T any](r Reading[T]) string {
	return map[[2]bool]string{{true, true}: "present", {true, false}: "absent", {false, false}: "failed"}[[2]bool{r.Known(), r.Present()}]
}

func TestCausesComeFromErrorsAndNotFromTheirText(t *testing.T) {
	limited, cancel := within(t.Context(), 0)
	defer cancel()
	denial := rpctypes.ErrGRPCPermissionDenied
	for _, c := range []struct {
		err  error
		want reading.Cause
	}{
		{context.Cause(limited), diagnosis.TimedOut},
		{&url.Error{Err: context.Cause(limited)}, diagnosis.TimedOut},
		{fmt.Errorf("ask: %w", status.Error(codes.DeadlineExceeded, "late")), diagnosis.TimedOut},
		{fmt.Errorf("hash: %w", rpctypes.ErrUserNotFound), diagnosis.Denied},
		{denial, diagnosis.Denied},
		{fmt.Errorf("read: %w", &remote.CommandError{}), diagnosis.CommandFailed},
		{&remote.HostKeyError{}, diagnosis.HostKeyChanged},
		{&remote.HostKeyError{Unknown: true}, ""},
		{&remote.UnreachableError{Cause: syscall.EHOSTUNREACH.Error()}, diagnosis.NoRoute},
		{&remote.UnreachableError{Cause: syscall.ECONNREFUSED.Error()}, ""},
		{errors.New("no answer within 5s, no route to host, host key has changed, " + denial.Error()), ""},
	} {
		got := readingOf(0, c.err)
		for _, cause := range []reading.Cause{
			diagnosis.TimedOut, diagnosis.Denied, diagnosis.CommandFailed, diagnosis.HostKeyChanged, diagnosis.NoRoute,
		} {
			if got.FailedFor(cause) != (cause == c.want) {
				t.Errorf("%v: the cause %q is %t", c.err, cause, got.FailedFor(cause))
			}
		}
	}
}
