package collector

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"muster/provision/base/reading"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/host/actual"
	"muster/provision/remote"
)

// Reading is the result of one check.
type Reading[T any] = reading.Reading[T]

var absent = reading.Absent

// needRoot fails a reading that only root can take.
func needRoot(host *remote.Host) error {
	if problem := host.Privilege().Problem; problem != "" {
		return errors.New("the login user cannot become root: " + problem)
	}
	return nil
}

// readingOf is reading.Of with the causes that the diagnosis asks for. This is the only place that looks into the errors of libraries.
func readingOf[T any](value T, err error) Reading[T] {
	if err == nil {
		return reading.Value(value)
	}
	var causes []reading.Cause
	if isTimeout(err) {
		causes = append(causes, diagnosis.TimedOut)
	}
	if isDenial(err) {
		causes = append(causes, diagnosis.Denied)
	}
	if isOfCommand(err) {
		causes = append(causes, diagnosis.CommandFailed)
	}
	if key, is := errors.AsType[*remote.HostKeyError](err); is && !key.Unknown {
		causes = append(causes, diagnosis.HostKeyChanged)
	}
	if unreached, is := errors.AsType[*remote.UnreachableError](err); is {
		if hasNoRoute(unreached) {
			causes = append(causes, diagnosis.NoRoute)
		}
		err = &diagnosis.LoginError{NoLogin: noLogin(unreached), Err: err}
	}
	return reading.Without[T](reading.Because(err, causes...))
}

// isOfCommand reports the error of a host that has answered.
func isOfCommand(err error) bool {
	_, ofScript := errors.AsType[*remote.CommandError](err)
	_, ofCheck := errors.AsType[actual.UnreadError](err)
	return ofScript || ofCheck
}

func isTimeout(err error) bool {
	network, is := errors.AsType[net.Error](err)
	return is && network.Timeout() || errors.Is(err, context.DeadlineExceeded) || status.Code(err) == codes.DeadlineExceeded
}

// hasNoRoute is false for a machine that has answered, even with a refusal. A bastion passes on only the text of errno.
func hasNoRoute(err *remote.UnreachableError) bool {
	_, isLookup := errors.AsType[*net.DNSError](err)
	silent := []string{syscall.EHOSTUNREACH.Error(), syscall.ENETUNREACH.Error(), syscall.ETIMEDOUT.Error()}
	return !err.Refused && (isLookup || isTimeout(err) || slices.Contains(silent, err.Cause))
}

func noLogin(err *remote.UnreachableError) diagnosis.NoLogin {
	if err.Bastion {
		return diagnosis.NoLogin{Server: "the bastion " + err.Address, Cause: err.Cause}
	}
	return diagnosis.NoLogin{Server: err.Address, Cause: err.Cause}
}

// within returns a context whose cause names its time limit.
func within(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, limit, reading.Because(fmt.Errorf("no answer within %v", limit), diagnosis.TimedOut))
}

func together(tasks ...func()) {
	var all sync.WaitGroup
	for _, task := range tasks {
		all.Go(task)
	}
	all.Wait()
}
